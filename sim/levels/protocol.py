"""The protocol level: groups of three and five real replicas, on modelled disks and network.

Replicas crash alone and together, are partitioned, pause, lose writes in flight, and lose one copy
of a batch. Messages are lost, duplicated, delayed and reordered. Finally the faults stop, and the
group must converge with everything that it ever acknowledged. In one seed of twenty the damage
exceeds what a group guarantees to survive. The group may then stop, but must not give wrong
results.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Final

from fusee.testing.world.outcome import SeedOutcome, SeedVerdict
from fusee.testing.world.seeds import stream
from fusee.vr.log_selection import Diverged
from sim.protocol.plan import FAMILIES as FAULTS
from sim.protocol.plan import draw_plan
from sim.protocol.violation import Violation
from sim.protocol.world import World
from sim.verdicts import judge

if TYPE_CHECKING:
    from sim.protocol.plan import Plan

__all__ = ["FAMILIES", "MARKS", "NAME", "WORK", "Options", "run_seed"]

NAME: Final = "protocol"
FAMILIES: Final = (*FAULTS, "beyond", "members", "set-back", "upgrade")
_BEYOND_SHARE: Final = 0.05
_CHANGE_SHARE: Final = 0.25
_RESTORED_SHARE: Final = 0.2
_UPGRADE_SHARE: Final = 0.25
_ALONE_SHARE: Final = 0.2
"""So many of the groups whose members change begin with one."""
WORK: Final = {"decided": 10, "messages": 300, "reads": 5}
MARKS: Final = (
    "beyond:damaged",
    "beyond:long-end",
    "beyond:lost",
    "beyond:undecided",
    "crash:again",
    "crash:all",
    "crash:primary",
    "crash:DoViewChange",
    "crash:ExitView",
    "crash:Prepare",
    "crash:PrepareOk",
    "crash:StartView",
    "duty:Install",
    "duty:Install:followed",
    "duty:Install:jumped",
    "duty:Keep",
    "duty:ReadLog",
    "duty:Rewrite",
    "duty:Stage",
    "duty:StageChunk",
    "end:without-some",
    "links:bridge",
    "links:clog",
    "links:flap",
    "links:full-queue",
    "members:grown",
    "members:lost",
    "members:moved",
    "members:renumbered",
    "members:shrunk",
    "rot:damaged",
    "rot:unreadable",
    "rot:while-up",
    "set-back:noticed",
    "start:unknown",
    "store:damaged",
    "upgrade:raised-in-faults",
    "upgrade:rolled-back",
)


@dataclass(frozen=True)
class Options:
    """The parts of a seed that the command line can turn off."""

    without: frozenset[str] = frozenset()


def run_seed(seed: int, options: Options) -> SeedOutcome:
    """Run one seed to its end."""
    if "beyond" not in options.without and is_beyond(seed):
        return outcome_of(seed, World(seed, _plan_of_sound(seed, options), is_beyond=True))
    if "set-back" not in options.without and stream(seed, "set back").random() < _RESTORED_SHARE:
        return outcome_of(seed, World(seed, _plan_of_sound(seed, options), is_restored=True))
    plan, has_operator = plan_of(seed, options)
    is_upgraded = "upgrade" not in options.without
    is_upgraded &= stream(seed, "is upgraded").random() < _UPGRADE_SHARE
    return outcome_of(seed, World(seed, plan, has_operator=has_operator, is_upgraded=is_upgraded))


def is_beyond(seed: int) -> bool:
    """Return whether a seed does more damage than a group is guaranteed to survive."""
    return stream(seed, "is beyond").random() < _BEYOND_SHARE


def plan_of(seed: int, options: Options) -> tuple[Plan, bool]:
    """Return the plan of a seed, and whether its members change."""
    if "members" in options.without or stream(seed, "members").random() >= _CHANGE_SHARE:
        return draw_plan(seed, options.without), False
    plan = _plan_of_sound(seed, options)
    is_alone = stream(seed, "alone").random() < _ALONE_SHARE
    return replace(plan, members=1 if is_alone else plan.members), True


def _plan_of_sound(seed: int, options: Options) -> Plan:
    """Return a plan without corruption or absent members.

    It is for seeds that lose a disk or add their own damage: the only intact copy of a batch could
    otherwise be on the lost disk or on an absent member.
    """
    return replace(draw_plan(seed, options.without | {"rot", "garbage"}), away=0)


def outcome_of(seed: int, world: World) -> SeedOutcome:
    """Run a world and return its outcome."""
    verdict, violations = judge(world.run, (Violation, Diverged))
    return SeedOutcome(
        seed,
        verdict,
        violations,
        world.trace.hash,
        dict(sorted(world.counters.items())),
        world.marks.names(),
        () if verdict is SeedVerdict.CLEAN else world.trace.lines(),
    )
