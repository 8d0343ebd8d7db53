"""Choose the stages of one run, and their order."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from ci.stage import Stage

MARGIN = 1.2
"""A stage starts only if it may take this many times as long as expected."""


def find_covering(stages: Sequence[Stage], ages: Mapping[str, int]) -> list[Stage]:
    """Return the stages that cover a changed file, those of the newest changes first."""
    newest = {
        stage: min((age for path, age in ages.items() if stage.covers(path)), default=None)
        for stage in stages
    }
    found = {stage: age for stage, age in newest.items() if age is not None}
    return sorted(found, key=found.__getitem__)


def order_by_priority(
    stages: Sequence[Stage], covering: Sequence[Stage], minutes: float
) -> list[Stage]:
    """Move those of `covering` that usually fit into `minutes` to the front, in `stages`' order."""
    fitting: list[Stage] = []
    for stage in covering:
        if sum(each.minutes for each in fitting) + stage.minutes * MARGIN <= minutes:
            fitting.append(stage)
    return sorted(fitting, key=stages.index) + [each for each in covering if each not in fitting]


def expect_minutes(stage: Stage, elapsed: float, usual: float) -> float:
    """Return the time to allow for a stage, if earlier ones took `elapsed` instead of `usual`."""
    return stage.minutes * MARGIN * max(1.0, elapsed / usual if usual else 1.0)
