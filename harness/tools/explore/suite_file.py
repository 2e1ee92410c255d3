"""Writes the suite of a search as a file for `chaos ci`, with a comment for each omission."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import msgspec

from ...api.errors import UserError
from ...api.failures import PROVOKED_BY
from ...api.log_settings import FINAL_CONTRACT
from ...api.masking import mask_secrets_in_text
from ...api.settings import format_setting_value
from ...api.spec import Spec, list_user_settable_spec_fields
from ...files.atomic_write import write_atomically
from ...run.execution.run_secrets import mask_secrets_in_spec
from .cells import CALM, Cell
from .omissions import Draft, Entry, Omission, find_omission
from .results import WrittenSuite
from .suite_survey import SuiteSurvey

HEADER = """\
# Written by `chaos explore`. Run it with `chaos ci FILE`, in the directory of that search.
# One workload meets every fault. Each other one meets a kill, and one fault that restarts nothing.
# What is omitted here goes untested. After you have fixed a bug, search again for a larger suite.
"""
ALWAYS_WRITTEN = ("system", "workload", "backend", "nodes")
UNCONFIRMED = ("the search ended before this test had passed", "the search ran this test with only one seed")


def write_suite(survey: SuiteSurvey, path: Path) -> WrittenSuite:
    """Write the suite that follows from the runs so far. Raises `UserError`."""
    draft = survey.draft()
    omissions = [(describe_omission(each), each.cell.command) for each in draft.omissions]
    parts = [HEADER]
    for sentence, command in omissions:
        parts.append(_comment(f"This suite {sentence}:") + (_comment(f"  {command}") if command else ""))
    parts += [_comment(f"Not tested: {each}.") for each in _list_gaps(survey, draft)]
    parts += [_format_test(each, survey.build_spec(*each[:3])) for each in draft.entries]
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        write_atomically(path, "\n".join(parts).encode(errors="replace"))
    except OSError as error:
        raise UserError(f"cannot write {path}: {error.strerror}: choose another --out") from None
    failed = (each for each in survey.list_judged() if each.has_failed)
    # The contract checks come after the workload, so they explain no other failure.
    avoiding = [each for each in draft.omissions if FINAL_CONTRACT.name not in each.settings]
    causes = ((each, find_omission(avoiding, each)) for each in failed)
    return WrittenSuite(
        path=str(path),
        tests=len(draft.entries),
        confirmed=sum(each.seeds > 1 for each in draft.entries),
        omissions=omissions,
        is_settled=not draft.questions,
        causes={each.folder: omission.cell.folder for each, omission in causes if omission},
    )


def describe_omission(omission: Omission) -> str:
    cell = omission.cell
    if FINAL_CONTRACT.name in omission.settings:
        return f"sets {FINAL_CONTRACT.name}=false, because a contract check fails in {cell.workload}"
    if omission.settings:
        values = (f"{name}={format_setting_value(value)}" for name, value in omission.settings.items())
        what = f"sets {', '.join(values)}"
    elif omission.faults:
        what = f"omits {', '.join(omission.faults)} in {omission.workload or 'all workloads'}"
    else:
        what = f"omits the workload {omission.workload}"
    return f"{what}, because {describe_failure(cell)}"


def describe_failure(cell: Cell) -> str:
    names = dict.fromkeys(each.name for each in cell.findings.values()) or cell.accepted
    result = f"shows {', '.join(names)}" if cell.status != "unknown" else "has no verdict"
    return f"{cell.workload} {result} " + (
        f"in a run with {cell.fault}" if cell.has_faults else "without faults"
    )


def _list_gaps(survey: SuiteSurvey, draft: Draft) -> Iterator[str]:
    """Yield what the search itself has left out."""
    for cell in (each for each in survey.cells.values() if each.status == "not run" and each.reason):
        yield f"{cell.workload}, which cannot run: {cell.reason.splitlines()[0].rstrip('.')}"
    faults = {fault for _, fault in survey.cells}
    if "power" not in faults:
        yield "power losses, which this machine or backend cannot inject (see `chaos doctor`)"
    elif "power-all" not in faults:
        yield "power-all, because the adapter does not state syncs_writes, or a setting permits a loss"
    if draft.questions:
        yield "whether a setting makes an omission unnecessary, because the search ended before that"


def _format_test(entry: Entry, spec: Spec) -> str:
    spec = mask_secrets_in_spec(spec)
    accept = tuple(each for each in spec.accept if not each.startswith(f"{PROVOKED_BY}:"))
    spec = msgspec.structs.replace(spec, accept=accept)
    faults = "without faults" if entry.fault == CALM else f"under {entry.fault}"
    keys: dict[str, Any] = {"name": f"{entry.workload} {faults}"}
    for field in list_user_settable_spec_fields(Spec):
        value = getattr(spec, field.name)
        is_written = field.name in ALWAYS_WRITTEN or (field.name == "nemesis" and spec.schedule is None)
        if is_written or value != getattr(Spec(), field.name):
            is_duration = field.name.endswith("_ms")
            keys[field.key] = f"{value / 1000:g}s" if is_duration else msgspec.to_builtins(value)
    remark = _comment(f"Not confirmed: {UNCONFIRMED[entry.seeds]}.") if entry.seeds < len(UNCONFIRMED) else ""
    return f"{remark}[[tests]]\n" + "".join(f"{key} = {_format_value(x)}\n" for key, x in keys.items())


def _format_value(value: Any) -> str:
    if isinstance(value, Mapping):
        pairs = (f"{_format_value(key)} = {_format_value(x)}" for key, x in value.items() if x is not None)
        return f"{{ {', '.join(pairs)} }}"
    if isinstance(value, list | tuple):
        return f"[{', '.join(map(_format_value, value))}]"
    if isinstance(value, float):
        return repr(value)
    return json.dumps(value, ensure_ascii=False).replace("\x7f", "\\u007f")


def _comment(text: str) -> str:
    """Return one line, whatever a server has put into the text."""
    return "# " + re.sub(r"[\x00-\x1f\x7f-\x9f]", " ", mask_secrets_in_text(text)) + "\n"
