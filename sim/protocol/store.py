"""A model of one member's run store as the protocol sees it: its position and its chunks.

A store's content is determined by the last batch that it applied, so its chunks are derived from
that batch's hash, and are the same on every member. One chunk never changes, like most real rows.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from fusee.base.checksum import hash128
from fusee.log.superblock import Checkpoint
from fusee.vr.checkpoint.store_duties import (
    Build,
    Built,
    ChunkRead,
    ChunkStaged,
    Collect,
    Collected,
    Damaged,
    Made,
    ManifestRead,
    MarkDamaged,
    ReadManifest,
    StageChunk,
    Use,
)

if TYPE_CHECKING:
    from fusee.log.batch import Batch
    from fusee.vr.checkpoint.store_duties import StoreDuty, StoreOutcome

KEPT: Final = 2
"""So many checkpoints can be given to others: the newest ones."""


def rows_at(batch_hash: bytes) -> tuple[bytes, ...]:
    """Return the chunks of a store that has applied everything up to a batch."""
    return b"rows that stay", b"rows of " + batch_hash, b"runs of " + batch_hash


def content_of(chunks: tuple[bytes, ...]) -> bytes:
    """Return the content id of a store that holds these chunks."""
    return hash128(b"|".join(chunks))


def checkpoint_at(mark: Batch) -> Checkpoint:
    """Return the checkpoint that every store makes at a mark."""
    return Checkpoint(mark.op, mark.hash, content_of(rows_at(mark.hash)), mark.ts_us)


class MemberStore:
    """The state that survives a crash: the current store, and one that is being built."""

    def __init__(self) -> None:
        self.applied = Checkpoint()
        """The last mark that the store in force has come to."""
        self.built: Checkpoint | None = None
        """What was built beside it, by what it really holds."""
        self.staged: dict[bytes, bytes] = {}
        self.is_damaged = False
        """The store in force is damaged, and is to be replaced by one of others (C-17)."""
        self.spoils = 0
        """So many stores are built with a row that is another one."""
        self._chunks: tuple[bytes, ...] = ()
        self._kept: list[Checkpoint] = []

    def carry_out(self, duty: StoreDuty | Made) -> StoreOutcome | None:
        """Let a duty be done, and return its outcome."""
        match duty:
            case Use():
                return None  # `install` was part of the same write as the superblock.
            case MarkDamaged():
                self.is_damaged = True
                return Damaged(0)
            case Made():
                self._keep(duty.checkpoint)
                return duty
            case Collect():
                self._chunks = duty.chunks
                self.staged = {k: v for k, v in self.staged.items() if k in duty.chunks}
                return Collected(duty.checkpoint, frozenset(self.staged))
            case StageChunk():
                self.staged[duty.hash] = duty.data
                return ChunkStaged(duty.checkpoint, duty.hash)
            case Build():
                chunks = tuple(self.staged[chunk] for chunk in self._chunks)
                if self.spoils:
                    self.spoils -= 1
                    chunks = (b"another row", *chunks)
                content_id = content_of(chunks)
                self.built = replace(duty.checkpoint, content_id=content_id)
                return Built(duty.checkpoint, content_id)
            case ReadManifest():
                chunks = self._rows(duty.checkpoint)
                hashes = tuple(hash128(chunk) for chunk in chunks)
                return ManifestRead(duty.to, duty.checkpoint, hashes or None)
            case _:
                found = [c for c in self._rows(duty.checkpoint) if hash128(c) == duty.hash]
                return ChunkRead(duty.to, duty.checkpoint, found[0] if found else None)

    def _rows(self, checkpoint: Checkpoint) -> tuple[bytes, ...]:
        return rows_at(checkpoint.hash) if checkpoint in self._kept else ()

    def _keep(self, checkpoint: Checkpoint) -> None:
        if checkpoint.op > self.applied.op:
            self.applied = checkpoint
            self._kept = [*self._kept, checkpoint][-KEPT:]

    def rot(self) -> None:
        """Let nobody have a checkpoint from here any more."""
        self._kept = []

    def install(self, checkpoint: Checkpoint, after_op: int) -> None:
        """Let the store that was built be the one in force: the superblock names it now.

        Unless the last one is damaged, it must be later than `after_op`.
        """
        assert self.built is not None, "the superblock names a store that was never built"
        assert self.built.at == checkpoint.at, "the superblock names a store that was never built"
        is_later = checkpoint.op > after_op
        assert is_later or self.is_damaged, "a store is replaced by an older one (C-7)"
        self.is_damaged = False
        self.applied, self._kept = self.built, [self.built]
        self.built, self.staged = None, {}
