"""The health level: does `fusee cluster status` say healthy exactly if the group is?

A seed gives a group a history of keys and open runs. It draws differences of configuration and
faults, lets them settle, and compares the status with what starts and failovers really do.
Every third seed instead handicaps the backups, and checks which of them succeeds the primary.
"""

from __future__ import annotations

import traceback
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from fusee.testing.world.outcome import SeedOutcome, SeedVerdict, Stuck
from fusee.testing.world.seeds import stream
from sim.health.conditions import DIFFERENCES, FAULTS, KEY, OLD_KEY
from sim.health.succession import ENDINGS, HANDICAPS, SuccessionTrial
from sim.health.trial import Trial
from sim.tracebacks import portable_tracebacks

if TYPE_CHECKING:
    from collections.abc import Coroutine, Iterable

    from fusee.admin.status.group_view import GroupView

NAME: Final = "health"
FAMILIES: Final = (*DIFFERENCES, *FAULTS)
MARKS: Final = (
    *(f"fault:{name}" for name in FAMILIES),
    *(f"succession:{name}" for name in (*HANDICAPS, *ENDINGS)),
    *("healthy", "degraded", "unavailable"),
)
HISTORIES: Final = (((),), ((KEY,),), ((OLD_KEY,), (KEY, OLD_KEY)), ((KEY, OLD_KEY),))
"""The key files that all replicas have had, the oldest first. A run begins under each."""


@dataclass(frozen=True, slots=True)
class Options:
    """The parts of a seed that a campaign can turn off."""

    without: frozenset[str] = frozenset()


async def play(
    trial: Trial, history: Iterable[tuple[bytes, ...]], conditions: list[tuple[str, int]]
) -> GroupView | None:
    """Live through a history, apply each condition to its slot, and return the judged status."""
    for keys in history:
        for machine in trial.machines:
            machine.set_keys(*keys)
        await trial.restart_all()
        await trial.leave_a_run_open()
    for kinds in (DIFFERENCES, FAULTS):
        for name, slot in conditions:
            if name in kinds:
                trial.world.marks.hit(f"fault:{name}")
                kinds[name](trial.machines[slot])
        if kinds is DIFFERENCES:
            await trial.restart_all()
            await trial.choose_primary()
    view = await trial.judge()
    trial.world.marks.hit("unavailable" if view is None else view.state.value)
    return view


@portable_tracebacks()
def run_seed(seed: int, options: Options | None = None) -> SeedOutcome:
    """Run one seed to its verdict."""
    random, without = stream(seed, "conditions"), (options or Options()).without
    history = random.choice(HISTORIES)
    drawn = [(random.choice(FAMILIES), random.randrange(3)) for _ in range(random.randint(1, 3))]
    conditions = [(name, slot) for name, slot in drawn if name not in without]
    trial: Trial
    story: Coroutine[Any, Any, object]
    if seed % 3 == 2:
        handicaps, ending = random.choices(HANDICAPS, k=2), random.choice(ENDINGS)
        trial = succession = SuccessionTrial(seed)
        story, where = succession.play(handicaps, ending), f"backups: {handicaps}, {ending}"
    else:
        trial = Trial(seed)
        story = play(trial, history, conditions)
        where = f"keys: {[len(keys) for keys in history]}, conditions: {conditions}"
    world, verdict, violations = trial.world, SeedVerdict.CLEAN, []
    try:
        world.run(story)
    except Stuck as stuck:
        verdict, violations = SeedVerdict.STUCK, [f"{stuck}: {trial.group.describe()}"]
    except Exception as error:
        verdict, violations = SeedVerdict.CRASHED, traceback.format_exception(error)[::-1]
    trial.end()
    if world.bugs:
        verdict, violations = SeedVerdict.CRASHED, [*violations, *map(repr, world.bugs)]
    if blamed := trial.group.ledger.violations:
        verdict, violations = SeedVerdict.VIOLATION, [*blamed, *violations]
    outcome = SeedOutcome(
        seed,
        verdict,
        (*violations, where) if violations else (),
        world.trace.hash,
        {"conditions": len(conditions), "events": world.scheduler.events_run},
        world.marks.names(),
        () if verdict is SeedVerdict.CLEAN else tuple(world.trace.lines()),
    )
    trial.group.dismantle()
    return outcome
