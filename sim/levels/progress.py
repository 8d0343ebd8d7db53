"""The progress level: do calls succeed within 20 s while a majority is well (PG-1)?

A seed gives a minority of a group, and perhaps a worker, faults that never heal. The other
machines keep making calls. All timeouts are the defaults, and reads and messages take time.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from fusee.testing.world.seeds import stream
from sim.cluster.trial_outcome import outcome_of
from sim.progress.trial import (
    FLEET_FAULTS,
    REPLICA_FAULTS,
    SERVER_FAULTS,
    WORKER_FAULTS,
    Fault,
    Plan,
    ProgressTrial,
)
from sim.tracebacks import portable_tracebacks

if TYPE_CHECKING:
    from collections.abc import Sequence
    from random import Random

    from fusee.testing.world.outcome import SeedOutcome

NAME: Final = "progress"
FAMILIES: Final = tuple(
    dict.fromkeys((*SERVER_FAULTS, *WORKER_FAULTS, *FLEET_FAULTS, "backlog", "pool"))
)
MARKS: Final = tuple(f"lasting:{family}" for family in FAMILIES)
DEGREES: Final = (15, 50, 201, 500, 1_003, 2_000, 3_000, 5_001, 10_000, 30_000)


@dataclass(frozen=True, slots=True)
class Options:
    """The parts of a seed that a campaign can turn off."""

    without: frozenset[str] = frozenset()


def _draw_faults(random: Random, kinds: Sequence[str], place: int) -> list[Fault]:
    directions = "both", "both", "in", "out"
    return [
        Fault(kind, place, random.choice(DEGREES), random.choice(directions), random.random())
        for kind in random.sample(kinds, random.choice((1, 1, 2)))
    ]


def plan_of(seed: int, without: frozenset[str] = frozenset()) -> Plan:
    """Draw the choices of a seed. Odd seeds have servers and workers."""
    random, has_workers = stream(seed, "plan"), seed % 2 == 1
    size = random.choice((3, 3, 3, 5))
    places = {random.choice((0, random.randrange(size))) for _ in range(size // 2)}
    kinds = SERVER_FAULTS if has_workers else REPLICA_FAULTS
    faults = [fault for place in sorted(places) for fault in _draw_faults(random, kinds, place)]
    if has_workers and random.random() < 0.3:
        faults += _draw_faults(random, WORKER_FAULTS, -1)
    backlog = random.choice((0, 0, 2_000))
    placement = stream(seed, "placement")
    has_pool = placement.random() < 0.3
    fleet_fault = placement.choice(FLEET_FAULTS) if placement.random() < 0.4 else ""
    return Plan(
        faults=tuple(fault for fault in faults if fault.kind not in without),
        has_workers=has_workers,
        size=size,
        read_us=random.choice((100, 2_000, 15_000, 30_000)),
        backlog=0 if "backlog" in without else backlog,
        has_pool=has_pool and "pool" not in without,
        fleet_fault=fleet_fault if has_workers and fleet_fault not in without else "",
    )


@portable_tracebacks()
def run_seed(seed: int, options: Options | None = None) -> SeedOutcome:
    """Run one seed to its verdict."""
    plan = plan_of(seed, (options or Options()).without)
    trial = ProgressTrial(seed, plan)
    return outcome_of(seed, trial.group, trial.play(), plan)
