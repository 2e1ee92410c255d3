"""Text that tells the user which faults are needed to reproduce a failure, as measured by `chaos test
--why`.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ..harness.api.text.formatting import join_names_as_english_list


def describe_needed_faults(result: Mapping[str, Any]) -> list[str]:
    """Return sentences about how often the anomaly occurs and which faults it requires, given the contents
    of `result.json`.
    """
    needs = result.get("needs")
    if not isinstance(needs, Mapping):
        return []
    name, seeds, showing = (needs.get(known) for known in ("anomaly", "seeds", "showing"))
    sentences = [f"{name} in {showing} of {seeds} seeds"]
    without = needs.get("without") or {}
    needed = [str(place) for place, shown in without.items() if not shown]
    if needs.get("without_any"):
        sentences.append("with the same seed, the anomaly also occurs without any fault")
    elif needed:
        sentences.append(
            "with the same seed, the anomaly does not occur without fault "
            f"{join_names_as_english_list(needed)}"
        )
    elif without:
        sentences.append(
            "with the same seed, the anomaly does not occur without faults, but no single fault is required"
        )
    elif needs.get("without_any") is False:
        sentences.append("with the same seed, the anomaly does not occur without faults")
    return sentences
