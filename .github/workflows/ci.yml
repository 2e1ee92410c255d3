# This workflow passes actionlint, but has not yet run on GitHub.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  tests:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: ${{ runner.temp }}/bin/micromamba
          init-shell: none
      # .ci/run installs Debian's packages, mounts file systems and starts its own Docker engine. A job's
      # `container` would get the runner's engine instead, which cannot see the files that the tests mount.
      - name: Run .ci/run on Debian
        run: >-
          docker run --rm --init --privileged
          --volume "$PWD:/checkout:ro" --volume /var/lib/docker
          --volume "$RUNNER_TEMP/bin/micromamba:/usr/local/bin/micromamba:ro"
          python:3.11-bookworm
          sh -c 'cp -R /checkout /chaos && /chaos/.ci/run'

  action:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-python@v5
        with:
          python-version: "3.12"
      - uses: ./
        with:
          suite: docs/examples/chaos.toml
