"""Decides whether an anomaly repeats a finding. Two bugs can share a symptom, so a name is not enough."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from msgspec import UnsetType

from ...campaign.runs import Finding
from ...faults.implied_kinds import includes_kinds

MAX_CAUSES = 5
"""How many findings of one name are kept. A setting that permits an anomaly has a cause for most faults."""


def is_repeat(known: Finding, needed: Iterable[str], identity: str, injected: Iterable[str]) -> bool:
    """Return True if an anomaly after the `injected` kinds of fault has the cause of a known finding, which
    needs the `needed` kinds. A signature stands for one bug, whatever faults preceded it.
    """
    return known.identity == identity and (bool(known.signature) or includes_kinds(injected, needed))


def may_stand_for(known: Finding, blames_server: bool, flaws: Collection[str] | UnsetType) -> bool:
    """Return True if a finding may be reported in place of an anomaly with this blame and these flaws.

    What a setting or a known flaw explains must not hide a bug, and nothing must hide another flaw.
    """
    if flaws:
        return not set(flaws).isdisjoint(known.flaws or ())
    return known.blames_server or not blames_server


def shows_again(finding: Finding, other: Finding) -> bool:
    """Return True if `other` is the same anomaly as a finding, and may stand for it."""
    return other.identity == finding.identity and may_stand_for(other, finding.blames_server, finding.flaws)
