"""Tests a configuration under common failures, such as a server crash, and searches for the smallest
change of settings that prevents each data loss.

A `subject` scripts its `failures`. `runner` executes their scenarios, `observation` reads each run, and
`table` adds the runs up. `assessment` derives the verdict, and `fixes` searches for changes.
"""
