"""The log of one replica on a RAM device, with helpers that carry out a replica's duties."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from fusee.io.wal.bootstrap import BootstrapPoint, new_member
from fusee.io.wal.files import format_directory
from fusee.io.wal.replica_open import OpenedReplicaLog, open_replica_log
from fusee.log.batch import Batch
from fusee.log.frame import BadFrame, decode_envelope, frame_bytes
from fusee.log.segment import DATA_START, SegmentSizes, segment_name, segment_number
from fusee.log.superblock import BatchId, Member, UncertainOps
from fusee.vr.messages import NOTHING, BodyState
from fusee.vr.ready import Duty, Install, Rewrite, Save, Stage, Write
from tests.support.fakes.ram_device import BLOCK_SIZE, UNIT_SIZE, RamDevice
from tests.support.fakes.submitters import InlineSubmitter
from tests.support.logs import GROUP, SMALL, next_batch

MEMBERS = tuple(Member(i, f"m{i}", f"m{i}:7001", bytes([i + 1]) * 16) for i in range(3))


def member_device(slot: int = 1) -> RamDevice:
    device = RamDevice()
    format_directory(device, new_member(BootstrapPoint(GROUP), MEMBERS, slot), now_us=0)
    return device


def id_of(batch: Batch) -> BatchId:
    return BatchId(batch.op, batch.hash)


def chain(after: BatchId, count: int, size: int = 100, mark: int = 0) -> list[Batch]:
    """Batches behind another one; those of another mark are others."""
    batches: list[Batch] = []
    for _ in range(count):
        batch = next_batch(after.op + 1, after.hash, size, ts_us=(after.op + 1) * 1_000 + mark)
        batches.append(batch)
        after = id_of(batch)
    return batches


def undecided(after: BatchId, count: int, view: int, size: int = 100) -> list[Batch]:
    """Batches that a view has ordered, and that any later view may drop."""
    batches: list[Batch] = []
    for _ in range(count):
        batches.append(next_batch(after.op + 1, after.hash, size, view=view, commit_op=0))
        after = id_of(batches[-1])
    return batches


class MemberLog:
    """An open log; every duty is durable when its call returns."""

    def __init__(self, device: RamDevice, kept: int = 1_024, sizes: SegmentSizes = SMALL) -> None:
        self.device = device
        self.opened: OpenedReplicaLog = open_replica_log(
            device, submitter=InlineSubmitter(device), sizes=sizes, kept_batches=kept
        )
        self.log = self.opened.log

    def do(self, duty: Duty) -> None:
        errors: list[BaseException | None] = []
        self.log.submit(duty, errors.append)
        assert errors == [None]

    def promise(
        self,
        view: int,
        log_view: int,
        vouch: BatchId = NOTHING,
        unknown: UncertainOps | None = None,
    ) -> None:
        self.do(Save(view, log_view, vouch, unknown))

    def write(self, count: int = 1, size: int = 100) -> list[Batch]:
        return self.append(chain(self.log.head, count, size))

    def write_undecided(self, count: int = 1, size: int = 100) -> list[Batch]:
        return self.append(undecided(self.log.head, count, self.log.superblock.log_view, size))

    def append(self, batches: list[Batch]) -> list[Batch]:
        for batch in batches:
            self.do(Write((batch,), 0, batch.op - 1))
        return batches

    def stage(self, base: BatchId, after: BatchId, batches: Sequence[Batch]) -> None:
        self.do(Stage(base, after, tuple(batches), id_of(batches[-1])))

    def install(
        self, view: int, base: BatchId, batches: Sequence[Batch], staged: BatchId | None = None
    ) -> BatchId:
        head = id_of(batches[-1]) if batches else staged or base
        self.do(Install(view, base, staged or base, tuple(batches), head, head))
        return head

    def rewrite(self, batch: Batch) -> None:
        self.do(Rewrite(batch, 0))

    def seal(self) -> None:
        errors: list[BaseException | None] = []
        self.log.submit_seal(errors.append)
        assert errors == [None]

    def rot(self, op: int) -> None:
        """Let a batch be unreadable, its identity known."""
        place = self.log._content.log.place_of(op)
        assert place is not None
        self.device.garble(segment_name(place.segment), place.offset + 1024)

    def again(self) -> MemberLog:
        return MemberLog(self.device.copy())

    @property
    def batches(self) -> list[Batch]:
        return self.log.batches(1, self.log.head.op, 1 << 30)

    @property
    def held(self) -> list[tuple[int, bytes, bool]]:
        """Every op of the tail: op, hash, whether it is whole."""
        tail = self.opened.tail
        return [(e.op, e.hash, e.place is BodyState.DURABLE) for e in tail.after(tail.base.op)]


class At(NamedTuple):
    file: str
    offset: int
    size_bytes: int
    op: int
    kind: int
    log_gen: int


def frames(device: RamDevice) -> Iterator[At]:
    """Every frame that was written, in order."""
    for file in device.files():
        if segment_number(file) is None:
            continue
        offset = DATA_START
        while offset < device.size(file):
            try:
                envelope = decode_envelope(device.read(file, offset, BLOCK_SIZE)[:504])
            except BadFrame:
                break
            size_bytes = frame_bytes(envelope.body_bytes)
            yield At(file, offset, size_bytes, envelope.op, envelope.kind, envelope.log_gen)
            offset += size_bytes


def garble(device: RamDevice, frame: At, unit: int) -> None:
    device.garble(frame.file, frame.offset + unit * UNIT_SIZE)
