"""The short runs that begin `chaos explore` on an adapter: their progress, and their part of the result."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from ..api.errors import UserError
from ..api.formatting import shorten_path
from ..tools.explore.results import Exploration
from ..tools.explore.suite_file import write_suite
from ..tools.explore.suite_survey import SuiteSurvey
from ..tools.explore.survey import Survey
from .progress import Progress
from .search_progress import SearchProgress
from .unused_options import print_warning


def search_after_survey(
    survey: Survey,
    cores: int | None,
    search: Callable[[], Exploration],
    progress: Progress,
    display: SearchProgress,
    suite: Path,
) -> Exploration:
    """Make the short runs and then the deeper search, and return the result of both.

    A `SuiteSurvey` writes its suite to `suite` as soon as that is confirmed, and again after its last run.
    """
    seen, is_written = 0, False

    def observe() -> bool:
        nonlocal seen, is_written
        should_end = display.announce(survey.found.values())
        if isinstance(survey, SuiteSurvey) and not is_written and seen < len(survey.records):
            seen, is_written = len(survey.records), survey.has_confirmed_suite()
            if is_written:
                write_suite(survey, suite)
                display.tell("confirmed a suite", shorten_path(suite))
        extra = sum(each.is_extra or each.is_trial for each in survey.records)
        progress.draw_progress_line(
            f"{survey.runs} of {len(survey.cells)} short runs finished"
            + (f", and {extra} more" * bool(extra))
        )
        return should_end

    survey.run(cores, observe)
    written = write_suite(survey, suite) if isinstance(survey, SuiteSurvey) else None
    exploration = Exploration(strategy="enumerate", interrupted=survey.loop.interrupted)
    try:
        if not survey.loop.is_stopping:
            exploration = search()
    except UserError as error:
        if not survey.found:
            raise
        print_warning(f"the deeper search has ended: {error}")
    survey.add_to(exploration)
    exploration.suite = written
    return exploration
