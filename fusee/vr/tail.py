"""The recent part of the log, kept in memory: the identity, state and body of each batch.

It holds everything that a view change or a slightly late backup needs at once. Batches at or below
`base` are committed, and are either durable or known to be damaged. The driver reads those from
disk.

    base | entry entry entry ... head
"""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from fusee.log.superblock import BatchId
from fusee.vr.messages import NOTHING, BatchSummary, BodyState
lazy from fusee.log.batch import Batch


class Entry(msgspec.Struct, gc=False):
    """One op. `batch` is None where the body is damaged or no longer kept in memory.

    In a gap (`fusee.vr.gaps`) `hash` is empty, and so is `prev` of the entry after it.
    """

    op: int
    hash: bytes
    prev: bytes
    place: BodyState
    batch: Batch | None
    size_bytes: int = 0
    """How much memory the body takes."""

    @property
    def is_on_disk_only(self) -> bool:
        """Whether the body is durable and no longer in memory. Such a batch is committed."""
        return self.batch is None and self.place is BodyState.DURABLE

    def held(self) -> BatchSummary:
        """Return this entry as it appears in DoViewChange and StartView."""
        return BatchSummary(self.op, self.hash, self.prev, self.place)


def entry_of(batch: Batch, place: BodyState) -> Entry:
    """Return the entry for a batch whose body is in memory."""
    return Entry(batch.op, batch.hash, batch.prev, place, batch, len(batch.data))


class LogTail:
    """The entries above `base`, with consecutive ops, each linked to the previous one by hash."""

    __slots__ = ("_damaged", "_entries", "base", "candidates", "head", "size_bytes")

    def __init__(self, base: BatchId = NOTHING, entries: Sequence[Entry] = ()) -> None:
        self.base = base
        self.head = base
        """Identity of the last batch."""
        self._entries = list(entries)
        self.size_bytes = 0
        """The total size of the bodies in memory."""
        self.candidates: dict[BatchId, Batch] = {}
        """Intact batches on this disk that may turn out to fill a gap (H-11)."""
        self._recompute()
        self.check()

    @property
    def head_op(self) -> int:
        """Op of the last batch."""
        return self.head.op

    def get(self, op: int) -> Entry | None:
        """Return the entry of an op above the base, None for others."""
        index = op - self.base.op - 1
        return self._entries[index] if 0 <= index < len(self._entries) else None

    def hash_at(self, op: int) -> bytes | None:
        """Return the hash at `op`, or None if the op is outside the tail or in a gap (C-10)."""
        if self.base.op < op <= self.head.op:
            return self._entries[op - self.base.op - 1].hash or None
        return self.base.hash if op == self.base.op else None

    def id_at(self, op: int) -> BatchId:
        """Return the identity at an op between base and head."""
        if op == self.head.op:
            return self.head
        found = self.hash_at(op)
        assert found is not None, "the op is not in the tail"
        return BatchId(op, found)

    def holds(self, batch: BatchId) -> bool:
        """Return whether the tail has exactly this batch, even if its body is damaged."""
        return self.hash_at(batch.op) == batch.hash

    def after(self, op: int) -> list[Entry]:
        """Return the entries above an op that is not below the base."""
        assert op >= self.base.op, "the op is not in the tail"
        return self._entries[op - self.base.op :]

    def append(self, entry: Entry) -> None:
        """Add the next op."""
        assert entry.op == self.head.op + 1, "ops are dense"
        assert entry.prev == self.head.hash, "the chain of hashes is broken"
        self._entries.append(entry)
        self.head = BatchId(entry.op, entry.hash)
        self.size_bytes += entry.size_bytes
        if entry.place is BodyState.DAMAGED:
            self._damaged.append(entry)

    def replace_after(self, op: int, entries: Sequence[Entry]) -> None:
        """Replace the entries after `op`, as an install bracket does on disk (I-1)."""
        del self._entries[op - self.base.op :]
        self._entries += entries
        self._recompute()
        self.check()

    def first_not_durable(self, above_op: int) -> int:
        """Return the first op above `above_op` whose body is not durable, head + 1 if none."""
        op, first_op = above_op + 1, self.base.op + 1
        while (
            first_op <= op <= self.head.op
            and self._entries[op - first_op].place is BodyState.DURABLE
        ):
            op += 1
        return op

    def unwritten(self, from_op: int, bytes_max: int) -> tuple[Batch, ...]:
        """Return the first run of batches from an op on that are in memory only.

        The run ends before `bytes_max` is exceeded, but holds at least one batch if there is one.
        """
        batches: list[Batch] = []
        for entry in self._entries[from_op - self.base.op - 1 :] if from_op > self.base.op else ():
            if entry.place is BodyState.MEMORY:
                assert entry.batch is not None, "a batch in memory without its body"
                bytes_max -= len(entry.batch.data)
                if batches and bytes_max < 0:
                    break
                batches.append(entry.batch)
            elif batches:
                break
        return tuple(batches)

    def first_in_memory(self) -> int:
        """Return the first op that is in memory only, or head + 1 if there is none."""
        for entry in self._entries:
            if entry.place is BodyState.MEMORY:
                return entry.op
        return self.head_op + 1

    def damaged(self) -> list[Entry]:
        """Return the entries whose body is damaged."""
        if not self._damaged:  # Every tick asks.
            return []
        return [entry for entry in self._damaged if entry.place is BodyState.DAMAGED]

    def _recompute(self) -> None:
        """Recompute the head, the damaged entries and the size. Every commit reads them."""
        last = self._entries[-1] if self._entries else self.base
        self.head = BatchId(last.op, last.hash)
        self._damaged = [entry for entry in self._entries if entry.place is BodyState.DAMAGED]
        if not self._damaged:
            self.candidates.clear()
        self.size_bytes = sum(entry.size_bytes for entry in self._entries)

    def name(self, batch: BatchId) -> None:
        """Record the hash of an op, if the op is in a gap."""
        entry = self.get(batch.op)
        if entry is not None and not entry.hash:
            entry.hash = batch.hash
            self._entries[batch.op - self.base.op].prev = batch.hash

    def repair(self, entry: Entry, batch: Batch) -> None:
        """Restore the body of a damaged entry.

        Its `prev` reveals the previous batch's hash (H-9).
        """
        self.name(BatchId(batch.op - 1, batch.prev))
        self.size_bytes += len(batch.data) - entry.size_bytes
        entry.batch, entry.size_bytes = batch, len(batch.data)

    def forget(self, op: int, *, kept_batches: int = 0, kept_bytes: int = 0) -> None:
        """Drop entries up to `op`, oldest first; the driver reads those from the disk.

        The last `kept_batches` of them stay, as long as the whole tail fits in `kept_bytes`.
        Damaged entries stay too, because they are the only record of what needs repair.
        """
        count = 0
        for entry in self._entries:
            is_surplus = entry.op <= op - kept_batches or self.size_bytes > kept_bytes
            if entry.op > op or entry.place is BodyState.DAMAGED or not is_surplus:
                break
            self.size_bytes -= entry.size_bytes
            count += 1
        if count:
            last = self._entries[count - 1]
            del self._entries[:count]
            self.base = BatchId(last.op, last.hash)

    def cover(self, checkpoint: BatchId) -> None:
        """Drop the entries up to a checkpoint, including damaged ones."""
        if checkpoint.op > self.base.op:
            assert self.holds(checkpoint), "a checkpoint of another log"
            del self._entries[: checkpoint.op - self.base.op]
            self.base = checkpoint
            self._recompute()

    def check(self) -> None:
        """Assert that ops are dense and every known link holds (J8)."""
        before = self.base
        for entry in self._entries:
            assert entry.op == before.op + 1, "ops are dense"
            assert not entry.prev or entry.prev == before.hash, "the chain of hashes is broken"
            before = BatchId(entry.op, entry.hash)
