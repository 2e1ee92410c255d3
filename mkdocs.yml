# The manual as a website. `make site` builds it in site/, and `mkdocs serve` shows a live preview.
site_name: chaos
site_description: Jepsen-style fault injection and correctness testing for distributed systems
strict: true
use_directory_urls: false # the pages can then be opened from disk; only search needs a web server

theme:
  name: readthedocs
  highlightjs: false # it would be loaded from a CDN
  navigation_depth: 3
extra_css: [site.css]
hooks: [docs/site_hooks.py]
exclude_docs: |
  *.py
  __pycache__/

markdown_extensions:
  - toc: { permalink: true }

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

nav:
  - Start:
      - Overview: index.md
      - Installation: installation.md
      - Tutorial: tutorial.md
      - Choosing a command: how-to/choose-a-command.md
      - Choosing a nemesis: how-to/choose-a-nemesis.md
      - Concepts and glossary: glossary.md
      - Comparison with other tools: explanation/comparison.md
      - Coming from Jepsen: explanation/from-jepsen.md
  - Test an application:
      - Kafka applications: how-to/test-your-application.md
      - Topics, state, HTTP and containers: how-to/set-up-a-service.md
      - Declaring a contract: how-to/match-app-outputs.md
      - External sinks: how-to/external-sinks.md
      - Existing clusters: how-to/existing-clusters.md
      - asyncio tests: how-to/test-asyncio-code.md
  - Test a system:
      - Supported systems: how-to/test-a-known-system.md
      - etcd: how-to/test-etcd.md
      - SQL databases: how-to/test-a-sql-database.md
      - PostgreSQL: explanation/postgresql.md
      - Choosing an adapter: how-to/choose-an-adapter.md
      - Single-file adapter: how-to/test-your-own-system.md
      - Drivers in any language: how-to/write-a-driver.md
      - Kafka client libraries: how-to/test-a-kafka-client.md
      - Packaged adapter: how-to/write-an-adapter.md
      - Simulated system: how-to/add-a-system.md
      - Choosing a Kafka workload: how-to/choose-a-log-workload.md
      - Local processes: how-to/run-on-local.md
      - More load and more faults: how-to/increase-load.md
      - Docker: how-to/run-on-docker.md
      - SSH hosts: how-to/run-on-your-hosts.md
      - Power loss and corruption: how-to/inject-disk-faults.md
      - Other Kafka clients: how-to/use-other-clients.md
  - Check a history:
      - Quick start: how-to/check-a-history.md
      - Choosing a model or checker: how-to/choose-a-checker.md
      - Input formats: how-to/history-formats.md
      - Field mappings: how-to/map-history-fields.md
      - Custom models: how-to/custom-models.md
      - Isolation levels: explanation/isolation.md
  - Investigate:
      - Verdicts: explanation/verdicts.md
      - Reports: how-to/read-a-report.md
      - Replay: how-to/replay.md
      - Searching a real server: how-to/search-a-real-server.md
      - Shrinking: how-to/shrink-a-failure.md
      - Troubleshooting: how-to/troubleshooting.md
  - Automate:
      - Python: reference/python.md
      - pytest: how-to/use-pytest.md
      - CI: how-to/gate-changes.md
      - Passwords: how-to/handle-secrets.md
      - Audit a configuration: how-to/audit-a-configuration.md
      - Sweeps and guided search: how-to/find-what-loses-data.md
  - Reference:
      - Commands: reference/commands.md
      - Python API: reference/api.md
      - Workloads: reference/workloads.md
      - Nemeses and faults: reference/nemeses.md
      - Anomalies and checkers: reference/anomalies.md
      - Settings: reference/settings.md
      - Audited files: reference/audit-files.md
      - The result of an audit: reference/audit-result.md
      - Published bugs: reference/published-bugs.md
      - Kafka clients: reference/kafka-clients.md
      - Bugs in Kafka clients: reference/kafka-client-bugs.md
      - A bug in etcd: reference/etcd-snapshot-bug.md
      - A failed restart of ZooKeeper: reference/zookeeper-restart-bug.md
      - Job queues, locks and embedded stores: reference/library-bugs.md
      - Bug catalogue: reference/bugs.md
      - Situations: reference/situations.md
      - Driver protocol: reference/driver-protocol.md
      - History format: reference/history.md
      - Result format: reference/result.md
      - Environment variables: reference/environment.md
  - Design:
      - Architecture: ARCHITECTURE.md
      - Deterministic simulation: explanation/simulation.md
      - Verifying faults: explanation/faults-that-bite.md
      - Checker algorithms: explanation/checker-algorithms.md
      - Exactly-once semantics: explanation/exactly-once.md
      - Experiment results: results.md
      - Benchmarks: benchmarks/RESULTS.md
  - Contribute:
      - Contributing: CONTRIBUTING.md
      - Adding a workload: how-to/add-a-workload.md
      - Adding a checker: how-to/add-a-checker.md
      - Adding a nemesis: how-to/add-a-nemesis.md
      - Adding a kind of fault: how-to/add-a-fault.md
      - Rules of the bundled systems: explanation/rules.md
      - The quorum store's ring: explanation/ring.md
      - The quorum store and Redis clients: how-to/use-redis-clients.md
      - Compatibility and releases: compatibility.md
      - Changelog: CHANGELOG.md
