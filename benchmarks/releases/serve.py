"""Runs chaos commands for `compare.py`, in the interpreter of any release.

Each line of the input has the arguments and the directory of a command, and each line of the output its exit
code. The commands are forked after the imports, which would otherwise take half of the time.
"""

import contextlib
import json
import os
import sys
from importlib import import_module

PRELOADED = (
    "harness.cli.group",
    "harness.cli.test",
    "harness.clusters.sim",
    "systems.broker.system",
    "systems.broker.node",
    "systems.clients.kafka.client",
    "systems.quorum.system",
    "systems.quorum.node",
    "workloads.kafka.eos.workload",
    "checkers.log",
    "reports.html",
)

if __name__ == "__main__":
    for name in PRELOADED:
        with contextlib.suppress(ImportError):  # An older release has other modules.
            import_module(f"chaos_harness.{name}")

    for line in sys.stdin:
        if (pid := os.fork()) == 0:
            words, directory = json.loads(line)
            os.chdir(directory)
            output = os.open("output.txt", os.O_WRONLY | os.O_CREAT)
            os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
            os.dup2(output, 1)
            os.dup2(output, 2)
            sys.argv[:] = ["chaos", *words]
            sys.exit(import_module("chaos_harness.harness.cli").main())
        print(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]), flush=True)
