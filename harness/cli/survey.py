"""The short runs that begin `chaos explore` on an adapter: their progress, and their part of the result."""

from __future__ import annotations

from collections.abc import Callable

from ..api.errors import UserError
from ..campaign.explore.search import Exploration
from ..campaign.explore.survey import Survey
from .progress import Progress
from .search_progress import SearchProgress
from .unused_options import print_warning


def search_after_survey(
    survey: Survey,
    cores: int | None,
    search: Callable[[], Exploration],
    progress: Progress,
    display: SearchProgress,
) -> Exploration:
    """Make the short runs and then the deeper search, and return the result of both."""

    def observe() -> bool:
        should_end = display.announce(survey.found.values())
        progress.draw_progress_line(f"{survey.runs} of {len(survey.cells)} short runs finished")
        return should_end

    survey.run(cores, observe)
    exploration = Exploration(strategy="enumerate", interrupted=survey.loop.interrupted)
    try:
        if not survey.loop.is_stopping:
            exploration = search()
    except UserError as error:
        if not survey.found:
            raise
        print_warning(f"the deeper search has ended: {error}")
    survey.add_to(exploration)
    return exploration
