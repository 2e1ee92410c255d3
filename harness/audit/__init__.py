"""Audits that determine whether a configuration can lose data.

`files` and `experiments` serve every product. `kafka` and `quorum` each provide a `Subject`, which `request`
chooses and `run` audits.
"""
