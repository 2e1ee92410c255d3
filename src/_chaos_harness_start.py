"""Runs when Python starts, so that programs for release 0.1 can import their former package names.

`chaos_harness.start` calls it from Python 3.15 on, and `chaos_harness.pth` before that. It is outside the
package, because other programs of the environment must not pay for importing chaos.

PYTEST_DONT_REWRITE keeps pytest from warning that this module was imported before it.
"""

import sys

TOPS = ("harness", "systems", "nemeses", "checkers", "workloads", "reports")


class FormerNames:
    @staticmethod
    def find_spec(name: str, path: object = None, target: object = None) -> object:
        if name.partition(".")[0] not in TOPS:
            return None
        from chaos_harness.former_names import find_spec

        return find_spec(name)


def install() -> None:
    sys.meta_path.append(FormerNames)  # type: ignore[arg-type]
