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
        """Let a primary order batches and a mark; return the op of the mark."""
        self.decide(slot, count)
        if not self.members[slot].mark():
            raise ScenarioFailed(f"member {slot} orders nothing")
        op = self.members[slot].state.head_op
        self.pass_time(30)
        return op

    def mark_until_trimmed(self, slot: int) -> int:
        """Let a primary order marks until its log begins later; return where."""
        base_op = self.base_op(slot)
        for _ in range(MARKS_MAX):
            self.mark(slot)
            if self.base_op(slot) > base_op:
                return self.base_op(slot)
        raise ScenarioFailed(f"member {slot} does not trim its log")

    def lose_a_batch(self, leader: int) -> int:
        """Let a member die, and lose a batch that the others have let go of; return who."""
        hurt, _ = self.others(leader)
        self.hold(hurt, Made)
        self.mark_until_trimmed(leader)
        self.crash(hurt)
        self.members[hurt].disk.rot(1)
        return hurt

    def base_op(self, slot: int) -> int:
        """Return the op behind which a member's log begins."""
        return self.members[slot].disk.base_op
