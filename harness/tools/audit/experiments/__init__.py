"""Tests a configuration under common failures, such as a server crash, and searches for the smallest
change of settings that prevents each data loss.

A `subject` scripts its `failures`. `runner` executes their scenarios, `observation` reads each run, and
`table` adds the runs up. `limits` tests how long a party may be away, and `needs` decides whether that is
enough. `risks` describes how a named risk is tested, `assessment` derives the verdict, `side_effects`
explains the lesser harms, and `fixes` searches for changes.
"""
