"""A harness of a group that is driven by the real node, with a minimal engine on each member.

It has the methods of `ProtocolHarness`. `lead_as_engine` waits until the primary's engine accepts
calls, which is later than its election.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.harness.protocol import STEPS_MAX, ProtocolHarness
from sim.protocol.node_member import NodeMember
from sim.scenarios import ScenarioFailed

if TYPE_CHECKING:
    from sim.protocol.member import Member


class NodeHarness(ProtocolHarness):
    """Three nodes, in virtual time that advances only when the scenario says so."""

    member_class: type[Member] = NodeMember
    members: list[NodeMember]  # type: ignore[assignment]

    def lead(self, *, other_than: int | None = None) -> int:
        """Advance the time until an engine is the primary, and return its slot."""
        for _ in range(STEPS_MAX):
            self.pass_time()
            slot = self.leader()
            if slot is not None and slot != other_than and self.members[slot].leads:
                return slot
        raise ScenarioFailed("no primary was elected")

    def check(self) -> None:
        """Remove all faults, and check that the group and its engines converge."""
        super().check()
        self.settle()
        for member in self.members:
            member.check_engine()
