"""The ctypes binding of the linearizability search in C. If the C code cannot be built, the Python kernel
gives the same results more slowly.
"""

from __future__ import annotations

import ctypes
import functools
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

import numpy as np

from ...harness import native
from .kernel import MAX_FINAL_STATES, EncodedHistory, KernelResult, Step

SOURCE: Final = Path(__file__).with_name("kernel.c")
_LEGAL: Final = {1: True, 0: False, -1: None}
_STEP_RAISED: Final = -3

_Step = ctypes.CFUNCTYPE(ctypes.c_int32, ctypes.c_int32, ctypes.c_int32)
_Late = ctypes.CFUNCTYPE(ctypes.c_int32)
_Numbers = ctypes.c_void_p


class _KernelInput(ctypes.Structure):
    _fields_ = (
        ("calls", ctypes.c_int64),
        ("kinds", ctypes.c_int64),
        ("ops", ctypes.c_int64),
        ("op", _Numbers),
        ("start", _Numbers),
        ("end", _Numbers),
        ("crashed_op", _Numbers),
        ("crashed_from", _Numbers),
        ("crashed_start", _Numbers),
        ("looks", _Numbers),
        ("most", ctypes.c_int64),
        ("step", _Step),
        ("late", _Late),
    )


class _KernelOutput(ctypes.Structure):
    _fields_ = (
        ("order", _Numbers),
        ("length", ctypes.c_int64),
        ("states", ctypes.c_int64),
        ("deepest", ctypes.c_int64),
        ("furthest", ctypes.c_int64),
        ("ends_count", ctypes.c_int64),
        ("ends", ctypes.c_int64 * MAX_FINAL_STATES),
    )


def search(history: EncodedHistory, step: Step, most: int, late: Callable[[], bool]) -> KernelResult:
    """Search for a linearization with the C kernel, with the same interface as the Python kernel. Requires
    `is_c_search_available()`.
    """
    raised: list[BaseException] = []

    def call_model_step_capturing_errors(state: int, op: int) -> int:
        try:
            return step(state, op)
        except BaseException as error:  # Exceptions cannot cross C code; re-raised below.
            raised.append(error)
            return _STEP_RAISED

    def is_past_deadline() -> int:
        try:
            return late()
        except BaseException as error:
            raised.append(error)
            return 1

    columns = [np.ascontiguousarray(column, dtype=np.int64) for column in history]
    order = np.zeros(len(history.op) + len(history.crashed_start), dtype=np.int64)
    question = _KernelInput(
        len(history.op),
        len(history.crashed_op),
        len(history.looks),
        *(column.ctypes.data for column in columns),
        most,
        _Step(call_model_step_capturing_errors),
        _Late(is_past_deadline),
    )
    answer = _KernelOutput(order=order.ctypes.data)
    found = load_c_search_library().chaos_search(ctypes.byref(question), ctypes.byref(answer))
    if raised:
        raise raised[0]
    if found not in _LEGAL:
        raise MemoryError(
            f"the linearizability checker ran out of memory in a search of {answer.states} states"
        )
    return KernelResult(
        _LEGAL[found],
        order[: answer.length].tolist(),
        answer.states,
        answer.deepest,
        answer.furthest,
        list(answer.ends[: answer.ends_count]),
    )


def is_c_search_available() -> bool:
    return load_c_search_library() is not None


def describe_kernel() -> str:
    if is_c_search_available():
        return "searches with its compiled kernel"
    reason = (native.get_problem(SOURCE) or "its C code is unavailable").splitlines()[0]
    return f"uses the much slower Python search instead of the C search, because {reason}"


@functools.cache
def load_c_search_library() -> Any:
    """Return the compiled search library, or None if it is disabled or is neither built nor buildable."""
    found = native.library(SOURCE)
    if found is not None:
        found.chaos_search.argtypes = [ctypes.POINTER(_KernelInput), ctypes.POINTER(_KernelOutput)]
        found.chaos_search.restype = ctypes.c_int32
    return found
