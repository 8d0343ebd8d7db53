"""If the founding log was trimmed, the new members install the founder's store (F-4, L-3)."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.log.batch import build_batch
from fusee.log.superblock import BatchId, UncertainOps
from fusee.vr.checkpoint.store_duties import Made
from sim.harness.protocol import ProtocolHarness
from sim.protocol.disk import GROUP, Frame, MemberDisk
from sim.protocol.store import checkpoint_at

if TYPE_CHECKING:
    from fusee.log.batch import Batch

BATCHES = 7
BASE_OP = 5


class FoundedLate(ProtocolHarness):
    """Slot 0 brings the log of a lone engine, and only the end of it."""

    def make_disk(self, slot: int) -> MemberDisk:
        """Return a disk as founding leaves it."""
        if slot:
            return MemberDisk(unknown=UncertainOps(1, 0, BATCHES))
        disk = MemberDisk(view=self.plan.members)
        batches = _alone()
        disk.frames = [Frame(batch) for batch in batches]
        disk.vouch = BatchId(BATCHES, batches[-1].hash)
        disk.trim(BASE_OP)
        disk.checkpoint = checkpoint_at(batches[-1])
        disk.store.carry_out(Made(disk.checkpoint))
        self.checkers.decided[1:] = [batch.hash for batch in batches]
        return disk


def _alone() -> list[Batch]:
    """Return what an engine wrote that had no group."""
    batches: list[Batch] = []
    for op in range(1, BATCHES + 1):
        prev = batches[-1].hash if batches else bytes(16)
        content = op.to_bytes(4, "big")
        batches.append(build_batch(GROUP, 0, 0, op, prev, op - 1, op, [(0, content)]))
    return batches


def play(play: FoundedLate) -> None:
    play.isolate(0)
    play.pass_time(2_000)
    play.expect(play.leader() is None, "a quorum that knows nothing of the log elects another")
    play.mend()
    leader = play.lead()
    play.pass_time(500)
    play.decide(leader, 2)
    play.pass_time(500)
    for member in play.members:
        play.expect(member.state.commit_op == BATCHES + 2, "the log was not taken over")
        play.expect(member.disk.checkpoint.op == BATCHES, "the store was not taken over")
