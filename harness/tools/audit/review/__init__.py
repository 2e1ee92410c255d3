"""The review of a change to configuration files: `chaos audit --against`.

`revisions` and `base` fetch the earlier files, `changes` compares what the readers find in both versions, and
`run` hands the two clusters to the comparison of the studies.
"""
