"""The series of runs that tests a Compose project. Each run is an ordinary one, on a fresh project.

`state.py` decides which run comes next and does no I/O. `execution.py` carries out its orders.
"""
