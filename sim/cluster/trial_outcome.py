"""Run the story of one seed on a group, and turn its end into the seed's outcome."""

from __future__ import annotations

import traceback
from typing import TYPE_CHECKING, Any

from fusee.testing.world.outcome import SeedOutcome, SeedVerdict, Stuck

if TYPE_CHECKING:
    from collections.abc import Coroutine

    from sim.cluster.group import SimCluster


def outcome_of(
    seed: int, group: SimCluster, story: Coroutine[Any, Any, None], plan: object
) -> SeedOutcome:
    """Run the story, and dismantle the group. The report of a failure ends with `plan`."""
    world = group.world
    verdict, violations = SeedVerdict.CLEAN, list[str]()
    try:
        world.run(story)
    except Stuck as stuck:
        verdict, violations = SeedVerdict.STUCK, [f"{stuck}: {group.describe()}"]
    except Exception as error:
        verdict, violations = SeedVerdict.CRASHED, traceback.format_exception(error)[::-1]
    group.end()
    if world.bugs:
        verdict, violations = SeedVerdict.CRASHED, [*violations, *map(repr, world.bugs)]
    if blamed := group.ledger.violations:
        verdict, violations = SeedVerdict.VIOLATION, [*dict.fromkeys(blamed), *violations]
    outcome = SeedOutcome(
        seed,
        verdict,
        (*violations, repr(plan)) if violations else (),
        world.trace.hash,
        {"events": world.scheduler.events_run},
        world.marks.names(),
        () if verdict is SeedVerdict.CLEAN else tuple(world.trace.lines()),
    )
    group.dismantle()
    return outcome
