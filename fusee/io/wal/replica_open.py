"""Opening the directory of a member of a group, and making one.

    opened = open_member(device, submitter=submitter)
    replica = Replica(opened.replica_state(timing, limits))
    ...
    opened.log                  the `GroupStorage` of that replica

A directory is made by `fusee.io.wal.files.format_directory`, with the group's member table, or
by `found_group` from that of a lone engine, which becomes slot 0.
"""

from __future__ import annotations

from contextlib import nullcontext
from typing import TYPE_CHECKING

import msgspec

from fusee.base.errors import AcknowledgedDataLost, DirectoryRefused
from fusee.base.ids import BatchHash, Epoch, OpNumber, View
from fusee.io.disk.read_ahead import ReadAhead
from fusee.io.wal.files import (
    ensure_first_segment,
    load_spares,
    load_superblock,
    save_superblock,
)
from fusee.io.wal.rebuild import rebuild_log
from fusee.io.wal.replica import ReplicaLog
from fusee.io.wal.replica_tail import read_tail
from fusee.io.wal.reservation import take_back
from fusee.log.boot import next_boot
from fusee.log.recovery.log_end import LogEnd
from fusee.log.recovery.replica_scan import MemberBarred, NeedsRebuild, ReplicaScan
from fusee.log.replica_writer import ReplicaWriter
from fusee.log.segment import SegmentSizes
from fusee.log.superblock import Checkpoint, Role, Superblock, SuperblockFault, SuperblockRefused
from fusee.vr.checkpoint.quorum_checkpoints import CheckpointState
from fusee.vr.reconfig.members import MemberTable, guests_of
from fusee.vr.state import Limits, ProtocolTiming, ReplicaState, ReplicaStatus
from fusee.vr.tail import LogTail

if TYPE_CHECKING:
    from fusee.log.device import Device, Submitter

__all__ = ["MemberBarred", "NoPeerHasBatch", "OpenedReplicaLog", "open_replica_log"]

_LOST = (SuperblockFault.QUORUM_LOST, SuperblockFault.FORKED, SuperblockFault.OUTDATED)


class NoPeerHasBatch(AcknowledgedDataLost):
    """What is damaged cannot be asked for: the group has no other member."""


class OpenedReplicaLog(msgspec.Struct, frozen=True):
    """A member's log that is open, and what opening it found."""

    log: ReplicaLog
    superblock: Superblock
    tail: LogTail
    """The end of the log. What lies before it is read through `log`."""
    commit_op: int
    """Up to here the batches themselves say that they are decided."""
    ts_us: int
    """Group time never goes below this."""
    end: LogEnd
    repaired_copies: tuple[int, ...]
    rebuilt_for: str = ""
    """The damage for which this opening has rebuilt the log; empty if it has not."""

    @property
    def reports(self) -> tuple[str, ...]:
        """Lines that an operator must see; empty after an ordinary open."""
        lines = [self.end.report] if self.end.report else []
        damaged = [entry.op for entry in self.tail.damaged()]
        if damaged:
            lines.append(
                f"damaged batches will be fetched from the other replicas: {_ranges(damaged)}"
            )
        if self.rebuilt_for:
            lines.append(
                f"{self.rebuilt_for}. The log was rebuilt from the batches that are still whole,"
                f" and ends at batch {self.end.op}. Its old files are kept as damaged-*; delete"
                " them once the replica has caught up, and check the disk"
            )
        if self.repaired_copies:
            lines.append(
                f"superblock: copies {list(self.repaired_copies)} were damaged or lost; rewritten"
            )
        return tuple(lines)

    def replica_state(self, timing: ProtocolTiming, limits: Limits) -> ReplicaState:
        """Return the state in which the member's replica begins."""
        superblock, tail = self.superblock, self.tail
        unknown = superblock.unknown
        durable_op = tail.first_not_durable(tail.base.op) - 1
        table = MemberTable(
            superblock.epoch,
            superblock.members,
            superblock.epoch_start,
            superblock.epoch_view,
            superblock.format_level,
        )
        slot = table.place_of(superblock.incarnation, superblock.slot)
        return ReplicaState(
            group_id=superblock.group_id,
            slot=slot,
            member_count=len(superblock.members),
            epoch=Epoch(superblock.epoch),
            view=View(superblock.view),
            log_view=View(superblock.log_view),
            status=ReplicaStatus.RECOVERING,
            head_op=OpNumber(tail.head_op),
            head_hash=BatchHash(tail.head.hash),
            head_ts_us=self.ts_us,
            commit_op=OpNumber(self.commit_op),
            durable={slot: OpNumber(durable_op)},
            incarnation=superblock.incarnation,
            table=table,
            guests=guests_of(superblock),
            boot=superblock.boot_count,
            lives=superblock.lives,
            remembered={row.incarnation: row for row in superblock.remembered},
            was_member=superblock.role is Role.VOTER,
            saved_view=superblock.view,
            saved_log_view=superblock.log_view,
            vouch=superblock.vouch,
            checkpoints=CheckpointState.recovered(superblock.checkpoint, superblock.base.op),
            unknown=unknown,
            unknown_op_max=unknown.last_op if unknown else 0,
            tail=tail,
            timing=timing,
            limits=limits,
            repaired=len(self.repaired_copies),
        )


def _ranges(ops: list[int], count_max: int = 20) -> str:
    """Return ascending ops as text, such as "3, 7 to 9"."""
    members = set(ops)
    firsts = [op for op in ops if op - 1 not in members]
    lasts = [op for op in ops if op + 1 not in members]
    runs = [f"{a}" if a == b else f"{a} to {b}" for a, b in zip(firsts, lasts, strict=True)]
    return ", ".join(runs[:count_max]) + (" and more" if len(runs) > count_max else "")


def open_replica_log(
    device: Device,
    *,
    submitter: Submitter,
    sizes: SegmentSizes | None = None,
    kept_batches: int = Limits().kept_batches,
    reads_ahead: bool = False,
    life: bytes = b"",
    stored: Checkpoint | None = None,
) -> OpenedReplicaLog:
    """Open the directory of a member; its tail keeps `kept_batches` decided batches in memory.

    `stored` is the last mark that the run store in force has come to, if that was asked: the
    superblock may not know of it yet.

    `life` is drawn for this opening: by it the others know a copy of the directory (RM-2).

    A member with peers opens after any damage to its log, which is rebuilt if need be (S-23).

    Raises `MemberBarred` where the superblock is lost or older than the log: then the
    replica is replaced, under a new incarnation (L-1). Raises `DirectoryRefused` for what is no
    member's directory, or a later build's, and `AcknowledgedDataLost` for the damaged log of a
    group of one (S-10). Nothing but copies of the superblock is changed then.
    """
    made = stored or Checkpoint()
    sizes = sizes or SegmentSizes()
    try:
        return _open(device, submitter, sizes, kept_batches, reads_ahead, life, made)
    except NoPeerHasBatch:
        raise
    except (AcknowledgedDataLost, SuperblockRefused) as lost:
        if isinstance(lost, SuperblockRefused) and lost.fault not in _LOST:
            raise
        raise MemberBarred(
            f"{lost} This is the directory of a member of a group, and a backup has forgotten what"
            " the member promised since: replace the replica."
        ) from lost


def _open(
    device: Device,
    submitter: Submitter,
    sizes: SegmentSizes,
    kept_batches: int,
    reads_ahead: bool,
    life: bytes,
    made: Checkpoint,
) -> OpenedReplicaLog:
    loaded = load_superblock(device)
    if loaded is None:
        raise MemberBarred(
            "superblock: there is none. A member that lost its directory does not come back under"
            " its old identity: replace the replica. Or check the path."
        )
    stored, repaired = loaded
    _check_speaks(stored.superblock)
    ensure_first_segment(device, stored.superblock, sizes)
    known = stored.superblock
    if made.op > known.checkpoint.op:
        known = msgspec.structs.replace(known, checkpoint=made)
    rebuilt_for = ""
    try:
        scan, end = _scan(device, known, reads_ahead=reads_ahead)
    except NeedsRebuild as damage:
        if len(known.members) == 1:
            raise
        rebuilt_for = damage.reason
        stored = rebuild_log(device, stored, known, sizes)
        scan, end = _scan(device, stored.superblock, reads_ahead=reads_ahead)
    booted = next_boot(scan.superblock, end, scan.headers[-1].number, life)
    if len(booted.members) == 1:
        _check_alone(device, scan, end, stored.superblock)
        booted = msgspec.structs.replace(booted, unknown=None)
    tail = read_tail(device.read, scan, kept_batches)
    # Where the log begins only now, older segments are let go of with the next opening.
    spares = load_spares(device, msgspec.structs.replace(booted, base=stored.superblock.base))
    take_back(device)  # A crash may have come between that and the format (L-1).
    stored = save_superblock(device, booted, stored)
    writer = ReplicaWriter(
        end,
        scan.current,
        prepared=scan.prepared,
        spares=spares,
        sizes=sizes,
        boot_count=booted.boot_count,
        first_seq=booted.seq_floor,
    )
    writer.is_sealed = scan.is_sealed
    log = ReplicaLog(device, submitter, writer, stored, scan.content, scan.headers)
    if not end.is_certain:
        # The doubt is in the superblock (S-11). What it is about must not be found again once a
        # later view has resolved it, nor lie in front of what the log has instead (S-13).
        log.submit_seal(_covered)
    return OpenedReplicaLog(
        log, booted, tail, scan.commit_op, booted.ts_us, end, tuple(repaired), rebuilt_for
    )


def _scan(
    device: Device, superblock: Superblock, *, reads_ahead: bool
) -> tuple[ReplicaScan, LogEnd]:
    with ReadAhead(device.read) if reads_ahead else nullcontext(device) as reader:
        scan = ReplicaScan(reader.read, device.files(), superblock)
        return scan, scan.run()


def _check_speaks(superblock: Superblock) -> None:
    """Refuse a directory that is no member's, or must not speak for its member any more."""
    if not superblock.is_of_group:
        raise DirectoryRefused(
            "superblock: this directory belongs to a lone engine. Open it without a cluster, or"
            " make it the first member of one: fusee cluster init --from."
        )
    if superblock.role is Role.BARRED:
        raise MemberBarred(
            "superblock: the other members know of more than this directory, which was set back to"
            " an older copy, or is one. Start on an empty directory, and run `fusee cluster"
            " replace`."
        )


def _covered(_: BaseException | None) -> None:
    """A failure has stopped the log, as its next duty will say."""


def _check_alone(device: Device, scan: ReplicaScan, end: LogEnd, superblock: Superblock) -> None:
    """A group of one has nobody to ask, and reads its log as an engine that is alone (S-10).

    Damage is a refusal, and a doubt ends the log once it was looked at twice.
    """
    damaged = sorted(scan.content.log.damaged)
    if damaged:
        raise NoPeerHasBatch(
            f"op {damaged[0]}: the batch is damaged, and this group has one replica: nobody else"
            " has it. Nothing was opened or changed. Restore this directory from a backup.",
            [f"op {op}" for op in damaged],
        )
    if not end.is_certain and ReplicaScan(device.read, device.files(), superblock).run() != end:
        raise DirectoryRefused(
            f"{end.place}: the disk returned other bytes when it was read again. Nothing was"
            " changed. Check the disk, its connection and the memory of this machine, then open"
            " again."
        )
