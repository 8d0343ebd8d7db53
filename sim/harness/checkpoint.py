"""A harness in which run stores make checkpoints and logs are trimmed.

    play.mark(leader, 3)             three batches and a mark; every run store applies them
    play.mark_until_trimmed(leader)  add marks until all running members have trimmed their logs

Members keep no committed batches in memory, so a lagging member is served from the disks.
"""

from __future__ import annotations

from fusee.vr.checkpoint.store_duties import Made
from sim.harness.protocol import ProtocolHarness
from sim.scenarios import ScenarioFailed

MARKS_MAX = 8


class CheckpointHarness(ProtocolHarness):
    """Three members whose stores advance when the scenario lets them."""

    def __init__(self) -> None:
        super().__init__()
        self.form(3, kept=0)

    def mark(self, slot: int, count: int = 1) -> int:
        """Have the primary propose batches and then a mark. Return the op of the mark."""
        self.decide(slot, count)
        if not self.members[slot].mark():
            raise ScenarioFailed(f"member {slot} orders nothing")
        op = self.members[slot].state.head_op
        self.pass_time(30)
        return op

    def mark_until_trimmed(self, slot: int) -> int:
        """Add marks until the primary trims its log. Return the log's new base op."""
        base_op = self.base_op(slot)
        for _ in range(MARKS_MAX):
            self.mark(slot)
            if self.base_op(slot) > base_op:
                return self.base_op(slot)
        raise ScenarioFailed(f"member {slot} does not trim its log")

    def lose_a_batch(self, leader: int) -> int:
        """Crash a backup and corrupt a batch that the others have trimmed. Return its slot."""
        hurt, _ = self.others(leader)
        self.hold(hurt, Made)
        self.mark_until_trimmed(leader)
        self.crash(hurt)
        self.members[hurt].disk.rot(1)
        return hurt

    def base_op(self, slot: int) -> int:
        """Return the op just before the first batch of a member's log."""
        return self.members[slot].disk.base_op
