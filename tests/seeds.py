"""The sizes of randomized tests: a sample in the default tier, and more in the slower tiers."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import settings


def seeds(count: int, *, first: int = 0, at_once: int = 1) -> list[Any]:
    """Return `count` seeds for `parametrize`. All but the first `at_once` are marked `long`."""
    numbers = range(first, first + count)
    return [*numbers[:at_once], *(pytest.param(n, marks=pytest.mark.long) for n in numbers[at_once:])]


def examples(count: int) -> settings:
    """Return Hypothesis settings for `count` examples in the `large` profile, scaled for the other profiles."""
    return settings(max_examples=max(3, count * settings().max_examples // 100))
