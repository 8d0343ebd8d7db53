"""Choose the share of the rotating stages that one run takes."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Sequence

    from ci.stages import Stage


def choose_share(
    stages: Sequence[Stage], changed: Sequence[str], rotation: int, minutes: float
) -> list[Stage]:
    """Return stages that fit into `minutes`: those that cover a changed path, then the others.

    Both kinds are taken in the order of `stages`, starting at the index `rotation`. The stage at
    that index always runs, even if it does not fit. Otherwise, steady changes to one part could
    keep it out for ever.
    """
    start = rotation % len(stages)
    due, *others = [*stages[start:], *stages[:start]]
    share = [due]
    for stage in _covering_first(others, changed):
        if sum(each.minutes for each in share) + stage.minutes <= minutes:
            share.append(stage)
    return _covering_first(share, changed)


def _covering_first(stages: Sequence[Stage], changed: Sequence[str]) -> list[Stage]:
    return sorted(stages, key=lambda stage: not stage.covers(changed))
