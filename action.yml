# tests/installation/test_action.py runs these commands, but the action has not yet run on GitHub.
name: chaos ci
description: Run a suite of fault injection tests with `chaos ci`, and keep its reports.

inputs:
  suite:
    description: The suite's file. By default, chaos.toml or [tool.chaos] in pyproject.toml.
    default: ""
  budget:
    description: The time limit, such as 10m. It overrides the one in the suite.
    default: ""
  shard:
    description: The part of the suite to run, such as 2/4.
    default: ""
  against:
    description: >-
      The commit or branch with which each audit compares its files, such as the base of a pull request.
      It is fetched if the checkout lacks it. By default, the files are audited as a whole.
    default: ""
  extras:
    description: The extras of chaos to install, separated by commas, such as postgres,disk.
    default: ""
  imports-application:
    description: Whether chaos imports your code, and must use your libraries. By default, the suite decides.
    default: ""
  runs:
    description: The directory of the runs, if the suite sets `out`. By default, chaos-runs beside the suite.
    default: ""
  artifact:
    description: The name of the uploaded artifact. Each job of a workflow needs its own.
    default: chaos-reports

outputs:
  reports:
    description: The directory with junit.xml, summary.md and runs.tar.gz.
    value: ${{ steps.suite.outputs.reports }}

# Inputs reach the shell through variables, so that their text is never executed.
runs:
  using: composite
  steps:
    - name: Install chaos
      shell: bash
      env:
        EXTRAS: ${{ inputs.extras }}
        IMPORTS_APPLICATION: ${{ inputs.imports-application }}
        SUITE: ${{ inputs.suite }}
      run: python -P "$GITHUB_ACTION_PATH/src/action_install.py"

    - name: Run the suite
      id: suite
      shell: bash
      env:
        SUITE: ${{ inputs.suite }}
        BUDGET: ${{ inputs.budget }}
        SHARD: ${{ inputs.shard }}
        RUNS: ${{ inputs.runs }}
        AGAINST: ${{ inputs.against }}
      run: |
        reports=$(mktemp -d "$RUNNER_TEMP/chaos-reports.XXXXXX")
        runs=${RUNS:-$(dirname -- "$SUITE")/chaos-runs}
        printf 'reports=%s\nruns=%s\n' "$reports" "$runs" >>"$GITHUB_OUTPUT"
        if [[ -n $AGAINST && ! -d $AGAINST ]]; then
          git=(git -C "$(dirname -- "$SUITE")")
          if ! "${git[@]}" rev-parse --quiet --verify --end-of-options "$AGAINST^{commit}" >/dev/null; then
            # A depth would make a complete clone shallow, and a filter would leave out the files.
            [[ $("${git[@]}" rev-parse --is-shallow-repository) == true ]] && depth=--depth=1 || depth=
            "${git[@]}" fetch --quiet --no-tags --no-filter --no-recurse-submodules $depth -- origin "${AGAINST#origin/}"
            AGAINST=$("${git[@]}" rev-parse FETCH_HEAD)
          fi
        fi
        chaos-harness ci --junit "$reports/junit.xml" --summary "$reports/summary.md" --html "$runs/index.html" \
          ${BUDGET:+--budget "$BUDGET"} ${SHARD:+--shard "$SHARD"} ${AGAINST:+"--against=$AGAINST"} \
          -- ${SUITE:+"$SUITE"}

    # An artifact rejects some characters in file names, such as colons, which a server's files may have.
    - name: Pack the runs
      if: always() && steps.suite.outputs.reports != ''
      shell: bash
      env:
        REPORTS: ${{ steps.suite.outputs.reports }}
        RUNS: ${{ steps.suite.outputs.runs }}
      run: |
        if [[ -d $RUNS ]]; then
          tar --create --gzip --ignore-failed-read --file "$REPORTS/runs.tar.gz" --directory "$RUNS" .
        fi

    - name: Upload the reports
      if: always() && steps.suite.outputs.reports != ''
      uses: actions/upload-artifact@v6
      with:
        name: ${{ inputs.artifact }}
        path: ${{ steps.suite.outputs.reports }}
