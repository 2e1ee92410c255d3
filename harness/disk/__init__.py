"""The disk layer: records the file operations of an unmodified program, and derives what a power loss
can leave.

- `operations`: the records of the operation log, and its file.
- `layer`: mounts the file system, which runs in its own process (`server`, `file_system`, `injection`).
- `sync_calls`: intercepts `sync` and `syncfs`, which do not reach the layer.
- `model`: which operations are durable, and which states a power loss can leave.
- `trees`: the content of a directory, in memory and on disk.
- `losses`: describes what a power loss dropped.
- `stall`: the interface of the fault that blocks every fsync, which needs no layer.
"""
