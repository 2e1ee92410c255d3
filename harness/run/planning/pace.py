"""The effect of a system's timeouts on the defaults of a run."""

from __future__ import annotations

from ...api import registry
from ...api.front_end import find_front_end
from ...api.pace import Pace
from ...api.profiles import merge_profile_with_user_settings
from ...api.spec import Spec
from ...api.system import System


def get_pace(spec: Spec) -> Pace:
    """Return the multiples of the default time limit and rate. A front end paces its own tests."""
    system: System = registry.load("systems", spec.system)
    pace = system.get_pace(merge_profile_with_user_settings(spec.profile, spec.settings, spec.system, system))
    return pace if pace == Pace() or find_front_end(spec.workload) is None else Pace()
