"""The node level: the protocol level with the real node, and a minimal engine on each replica.

The faults are those of the protocol level. The node's notifications reach the application late, but
in order. After the faults have stopped, all engines must agree.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from sim.levels.protocol import Options, outcome_of, plan_of
from sim.protocol.node_member import NodeMember
from sim.protocol.plan import FAMILIES as FAULTS
from sim.protocol.world import World

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.testing.world.outcome import SeedOutcome
    from sim.protocol.plan import Plan

__all__ = ["FAMILIES", "MARKS", "NAME", "WORK", "Options", "run_seed"]

NAME: Final = "node"
FAMILIES: Final = (*FAULTS, "members")
WORK: Final = {"decided": 5, "messages": 300, "reads": 3}
MARKS: Final = (
    "crash:all",
    "crash:primary",
    "crash:DoViewChange",
    "crash:StartView",
    "duty:Install",
    "duty:Stage",
    "end:without-some",
    "rot:damaged",
)


class NodeWorld(World):
    """A world whose replicas are driven by the real node."""

    members: list[NodeMember]  # type: ignore[assignment]
    current: Callable[[], list[NodeMember]]  # type: ignore[assignment]

    def __init__(self, seed: int, plan: Plan, *, has_operator: bool = False) -> None:
        super().__init__(seed, plan, has_operator=has_operator)
        self.members = [NodeMember(self, slot) for slot in range(plan.members)]

    def run(self) -> None:
        """Run until the group converges, and then until every engine does."""
        super().run()
        for member in self.current():
            member.check_engine()

    def _are_together(self) -> bool:
        decided = len(self.checkers.decided) - 1
        return super()._are_together() and all(
            member in self._away or member.knows(decided) for member in self.current()
        )


def run_seed(seed: int, options: Options) -> SeedOutcome:
    """Run one seed to its end."""
    plan, has_operator = plan_of(seed, options)
    plan = replace(plan, mark=0.0)  # The engines here are lists and have no run store.
    return outcome_of(seed, NodeWorld(seed, plan, has_operator=has_operator))
