"""Track what a replica's disk has made durable, from its bytes rather than the replica's claims.

A batch counts once its whole frame is on the disk, and a batch in a bracket once the bracket is
closed (I-1). It still counts after it is corrupted or dropped, because the acknowledgement was
true. The group level checks that a log is read back as it was written.
"""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING

from fusee.io.wal.files import read_superblock
from fusee.log import superblock as sb
from fusee.log.frame import FrameKind, decode_envelope, frame_bytes
from fusee.log.segment import DATA_START, segment_number
from fusee.log.superblock import BatchId
from fusee.testing.world.device import SimDevice
from sim.checkers.facts import batch_of

if TYPE_CHECKING:
    from fusee.testing.world.device import InFlight
    from fusee.testing.world.disk import Disk, File


class DurableState:
    """A device watcher that also serves as a disk for `sim.protocol.checkers`.

    It shows the state at the last call of `refresh`.
    """

    def __init__(self, disk: Disk) -> None:
        self.superblock: sb.Superblock | None = None
        self._disk = disk
        self._is_stale = True
        """Whether the superblock was written since it was read."""
        self._writes: list[InFlight] = []
        """Those of frames that may yet land."""
        self._before: dict[BatchId, bytes] = {}
        """Batch -> hash of the one before it."""
        self._staged: defaultdict[int, dict[BatchId, bytes]] = defaultdict(dict)
        """The same of open brackets, by the number that their log is to have."""
        self._whole: set[BatchId] = set()
        """Up to these nothing is missing."""
        self._last_op = 0

    def clone(self) -> DurableState:
        """Return what was so at the last `refresh`, for when the disk is set back to that."""
        other = DurableState(self._disk)
        other.superblock, other._last_op = self.superblock, self._last_op
        other._before = dict(self._before)
        other._staged |= {log_gen: dict(log) for log_gen, log in self._staged.items()}
        return other

    # ------------------------------------------------------------ what it holds

    @property
    def view(self) -> int:
        """The view that it has promised."""
        return self.superblock.view if self.superblock else 0

    @property
    def log_view(self) -> int:
        """The view whose log it has."""
        return self.superblock.log_view if self.superblock else 0

    @property
    def frames(self) -> range:
        """One for each op up to the last that it has had."""
        return range(max(self._last_op, self._covered_op))

    @property
    def _covered_op(self) -> int:
        return self.superblock.checkpoint.op if self.superblock else 0

    def holds(self, batch: BatchId) -> bool:
        """Whether everything up to a batch was made durable here, or is in a checkpoint."""
        at = batch
        while at.op > self._covered_op and at not in self._whole:
            if at not in self._before:
                return False
            at = BatchId(at.op - 1, self._before[at])
        self._whole.add(batch)
        return True

    def has_had(self, op: int) -> bool:
        """Whether a batch of an op was ever in its log."""
        return any(batch.op == op for batch in self._before)

    def refresh(self) -> None:
        """See what has landed; of a write that was cut off that may be some frames."""
        self._writes = [write for write in self._writes if not self._take(write)]
        if self._is_stale:
            self._is_stale = False
            self.superblock = read_superblock(SimDevice(self._disk))
            if self.superblock is not None:
                self._close(self.superblock.log_gen)  # The end of a bracket may be there (C-6).

    def _take(self, write: InFlight) -> bool:
        """Take the frames of a write that are whole; return whether all are."""
        start, has_all = 0, True
        while start < len(write.data):
            envelope = decode_envelope(memoryview(write.data)[start:])
            frame = write.data[start : start + frame_bytes(envelope.body_bytes)]
            offset, log_gen = write.offset + start, envelope.log_gen
            start += len(frame)
            if write.file.held(offset, len(frame)) != frame:
                has_all = False
            elif envelope.kind == FrameKind.INST_COMMIT:
                self._close(log_gen)
            elif (batch := batch_of(write.name, offset, frame)) is not None:
                log = self._staged[log_gen + 1] if log_gen % 2 else self._before
                log[BatchId(batch.op, batch.hash)] = batch.prev
                self._last_op = max(self._last_op, batch.op)
        return has_all

    def _close(self, log_gen: int) -> None:
        self._before |= self._staged.pop(log_gen, {})

    # ------------------------------------------------------------ DeviceWatcher

    def began(self, write: InFlight) -> None:
        """A write was handed over. There is one at a time: the last has landed, or never will."""
        if write.offset >= DATA_START and segment_number(write.name) is not None:
            for before in self._writes:
                self._take(before)
            self._writes = [write]

    def completed(self, write: InFlight) -> None:
        """A write lands."""
        self._is_stale |= write.name == sb.FILE
        if write.name == sb.FILE and self._staged:
            # Another bracket may follow before the next `refresh`, which would miss this end.
            superblock = read_superblock(SimDevice(self._disk))
            self._close(superblock.log_gen if superblock else 0)

    def cut_off(self) -> None:
        """Its process has ended: anything may have landed that was on its way."""
        self._is_stale = True

    def creating(self, name: str, content: bytes) -> None:
        """A file is not there before it is whole."""

    def created(self, name: str, file: File) -> None:
        """A file is there."""
        self._is_stale |= name == sb.FILE

    def renaming(self, old: str, new: str, file: File) -> None:
        """What a segment has held still counts."""
