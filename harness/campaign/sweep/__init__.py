"""Parameter sweeps over configurations × nemeses × seeds, which show the settings that lose data.

`matrix` defines the rows, columns and predictions. `table` stores one row per run in Parquet, `cells`
aggregates the runs of each cell, and `folder` runs or resumes a sweep. `figures` summarizes the loss and the
costs.

For a study, `choice` finds the system and the workloads, and `design` plans the standard `failures` and the
`absences`. `follow_ups` repeats what differs.
`trials` decides which of their `effects` differ, `reach` which settings were not tested, and
`comparison` puts both into words, unless the matrix has a written `answer`. `configurations` is the way in
for other commands. `matrices/` and `studies/` are bundled.
"""
