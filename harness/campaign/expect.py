"""The syntax for expected anomalies, and their comparison with the anomalies that runs found:

lost-write                           at least one run shows it; `must lost-write` is the same
lost-write/vanished-read             at least one run shows one of them
may duplicate                        runs may show it
lost-write; may duplicate            both parts hold
-                                    nothing is ever found

Any anomaly that is not named is unexpected. A list (in chaos.toml, or from repeating `--expect`) is
equivalent to its items joined by ';'.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence

import msgspec

from ..api.errors import UserError, make_unknown_name_error
from ..api.formatting import format_count
from ..api.results import Verdict

NOTHING = "-"


class Decision(msgspec.Struct, frozen=True):
    """Whether a series of runs met its expectation, and why not."""

    verdict: Verdict
    unexpected: list[str]
    missing: list[str]
    unproven: list[str]
    """The anomalies that an overload left unproven, if the verdict depends on them."""

    def describe_failure(self, runs: int) -> list[str]:
        """Return one sentence for each difference that fails the series."""
        if self.verdict is not Verdict.INVALID:
            return []
        count = format_count(runs, "run")
        return [
            *(f"{group} was expected but was not found in {count}" for group in self.missing),
            *(f"{name} was found but was not expected" for name in self.unexpected),
        ]


class Expectation(msgspec.Struct, frozen=True):
    """The anomalies that a test expects. At least one anomaly from each group in `must` has to be found,
    and the anomalies in `may` are allowed but not required.
    """

    must: tuple[tuple[str, ...], ...] = ()
    may: tuple[str, ...] = ()

    @property
    def allowed_anomaly_names(self) -> frozenset[str]:
        return frozenset(self.may).union(*self.must)

    def find_missing_anomalies(self, found: Iterable[str]) -> list[str]:
        """Return each required group of alternative anomalies of which none is in `found`, formatted as
        `A/B`.
        """
        names = frozenset(found)
        return ["/".join(group) for group in self.must if not names.intersection(group)]

    def find_unexpected_anomalies(self, found: Iterable[str]) -> list[str]:
        return sorted(set(found) - self.allowed_anomaly_names)

    def decide(
        self,
        found: Collection[str],
        *,
        unproven: Collection[str] = (),
        corollaries: Mapping[str, Sequence[str]] | None = None,
        has_ended_early: bool = False,
    ) -> Decision:
        """Compare the anomalies that a test, a gate or a cell of a sweep found with this expectation.

        The `unproven` anomalies may or may not have occurred, so the verdict is `unknown` if it depends on
        them. `corollaries` maps an anomaly to others that are allowed if it was expected and found. For
        example, the offset of a lost record is normally reused by another record.
        """
        causes = self.allowed_anomaly_names.intersection(found)
        implied = {name for cause in causes for name in (corollaries or {}).get(cause, ())}
        unexpected = self.find_unexpected_anomalies(set(found) - implied)
        missing = self.find_missing_anomalies(found)
        doubtful = set(unproven).difference(found)
        if not unexpected and not self.find_missing_anomalies(doubtful.union(found)):
            deciding = sorted(doubtful) if missing else self.find_unexpected_anomalies(doubtful - implied)
            if deciding:
                return Decision(Verdict.UNKNOWN, unexpected, missing, deciding)
        verdict = decide_series(
            has_unexpected=bool(unexpected), lacks_expected=bool(missing), has_ended_early=has_ended_early
        )
        return Decision(verdict, unexpected, missing, [])


def decide_series(*, has_unexpected: bool, lacks_expected: bool, has_ended_early: bool) -> Verdict:
    """Return whether a series of runs met its expectation.

    An unexpected anomaly fails the series. So does an expected one that is missing, unless the series ended
    early, because the remaining runs might have found it.
    """
    if has_unexpected or (lacks_expected and not has_ended_early):
        return Verdict.INVALID
    return Verdict.UNKNOWN if lacks_expected else Verdict.VALID


def parse_expected_anomalies(text: str | Iterable[str], known: Iterable[str] | None = None) -> Expectation:
    """Parse the text of `--expect`, which lists the anomalies that a test expects. Raise `UserError` for
    invalid syntax or an anomaly name that is not in `known`.
    """
    text = text if isinstance(text, str) else ";".join(text)
    names = None if known is None else frozenset(known)
    must: list[tuple[str, ...]] = []
    may: list[str] = []
    for part in filter(None, (part.strip() for part in text.split(";"))):
        if part == NOTHING:
            continue
        word, _, rest = part.partition(" ")
        given = tuple(name.strip() for name in (rest or word).split("/"))
        if (rest and word not in ("must", "may")) or not all(given):
            raise UserError(
                f"expectation '{text}': expected '-', 'NAME', 'must NAME' or 'may NAME', joined by ';'. "
                "Use '/' between alternative names"
            )
        for name in given:
            if names is not None and name not in names:
                raise make_unknown_name_error("anomaly", name, names)
        if word == "may" and rest:
            may += given
        else:
            must.append(given)
    return Expectation(tuple(must), tuple(may))


def describe_mismatch(
    expectation: Expectation,
    found: Iterable[str],
    runs: int,
    corollaries: Mapping[str, Sequence[str]] | None = None,
    *,
    has_ended_early: bool = False,
) -> list[str]:
    """Return one sentence per difference between the expected and found anomalies that fails the series."""
    decision = expectation.decide(set(found), corollaries=corollaries, has_ended_early=has_ended_early)
    return decision.describe_failure(runs)
