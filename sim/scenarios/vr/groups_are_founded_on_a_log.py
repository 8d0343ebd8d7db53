"""New members adopt the founding log, and never agree on an empty one (L-3)."""

from __future__ import annotations

from random import Random

from fusee.io.wal.bootstrap import BootstrapPoint, create_group_from_log, new_member
from fusee.io.wal.files import NewGroup, format_directory
from fusee.io.wal.standalone import StandaloneLog
from fusee.log.batch import build_batch
from fusee.testing.world.device import SimDevice
from fusee.testing.world.disk import Disk
from sim.harness.protocol import ProtocolHarness
from sim.protocol.disk import GROUP
from sim.protocol.logged_disk import SIZES, InlineSubmitter, LoggedDisk
from sim.protocol.peer_numbers import member_table

BATCHES = 7


class Founding(ProtocolHarness):
    """Slot 0 brings the log of a lone engine."""

    founded: BootstrapPoint

    def make_disk(self, slot: int) -> LoggedDisk:
        platters = Disk()
        device = SimDevice(platters)
        table = member_table(self.plan.members)
        if slot == 0:
            write_alone(device, table[0].incarnation)
            self.founded = create_group_from_log(device, table)
        else:
            format_directory(device, new_member(self.founded, table, slot), now_us=0)
        return LoggedDisk(slot, len(table), 1_000, Random(slot), upkeep=0.0, platters=platters)


def write_alone(device: SimDevice, incarnation: bytes, *, sealed_op: int = 0) -> None:
    """Write batches as a lone engine does, and a seal behind one of them."""
    log = StandaloneLog.open(
        device,
        submitter=InlineSubmitter(device),
        on_batch=lambda batch: None,
        now_us=0,
        format_new=NewGroup(GROUP, incarnation),
        sizes=SIZES,
    ).log
    for op in range(1, BATCHES + 1):
        content = op.to_bytes(4, "big")
        batch = build_batch(GROUP, 0, 0, op, log.head_hash, op - 1, op, [(0, content)])
        log.submit(batch, op - 1, lambda error: None)
        if op == sealed_op:
            log.prepare_ahead(is_needed=True)
            log.submit_seal(op, lambda error: None)


def play(play: Founding) -> None:
    play.isolate(0)
    play.pass_time(2_000)
    play.expect(play.leader() is None, "a quorum that knows nothing of the log elects another")
    play.mend()
    leader = play.lead()
    play.decide(leader, 2)
    play.pass_time(500)
    for member in play.members:
        play.expect(len(member.disk.frames) == BATCHES + 2, "the log was not taken over")
