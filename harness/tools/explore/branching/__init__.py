"""The branching search of `chaos explore`, which continues simulations from the rarest states that it
has seen.

`archive` keeps a checkpoint for every abstract state, and chooses the next one. A checkpoint is plain data: a
seed, settings and the faults so far. `simulation` replays it once and forks many short branches, whose faults
`branch` chooses and whose states `coverage` observes. `search` proposes the jobs to the loop, and
`findings` confirms and reduces their anomalies. `moves`, `outdated` and `failovers` add ordered faults.
"""
