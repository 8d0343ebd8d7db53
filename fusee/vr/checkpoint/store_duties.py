"""The requests (duties) that a replica sends to the run store, and their results.

The protocol does not know the store's contents. It sees only checkpoints, each with an op, the hash
of that batch and a content id, and chunks, each identified by its hash. Every replica splits the
same checkpoint into the same chunks.

Each duty is followed here by its result, which the driver passes to `Replica.on_store`. Duties run
in order, and a failed duty stops the replica (S-8).
"""

import msgspec

from fusee.log.superblock import Checkpoint


class Collect(msgspec.Struct, frozen=True):
    """Prepare to receive the chunks of a checkpoint. The store may delete other saved chunks."""

    checkpoint: Checkpoint
    chunks: tuple[bytes, ...]
    """Their hashes, in order."""


class Collected(msgspec.Struct, frozen=True):
    """The store is ready to save chunks."""

    checkpoint: Checkpoint
    held: frozenset[bytes]
    """Hashes of the chunks that it already has, from before a restart or from an older checkpoint.
    """


class StageChunk(msgspec.Struct, frozen=True):
    """Save a chunk durably, without changing the current store."""

    checkpoint: Checkpoint
    hash: bytes
    data: bytes


class ChunkStaged(msgspec.Struct, frozen=True):
    """A chunk is durable."""

    checkpoint: Checkpoint
    hash: bytes


class Build(msgspec.Struct, frozen=True):
    """Build a new store from the chunks, flush it and its directory, and read it back once."""

    checkpoint: Checkpoint


class Built(msgspec.Struct, frozen=True):
    """The new store exists next to the current one. `content_id` is that of its actual contents."""

    checkpoint: Checkpoint
    content_id: bytes


class MarkDamaged(msgspec.Struct, frozen=True):
    """A quorum's stores differed from the current one at this checkpoint. It replies `Damaged`."""

    checkpoint: Checkpoint


class Use(msgspec.Struct, frozen=True):
    """Switch to the built store, which the superblock now selects.

    There is no result. After a crash, the next open finds the right store through the superblock.
    """

    checkpoint: Checkpoint


class ReadManifest(msgspec.Struct, frozen=True):
    """List the chunks of a checkpoint for the peer `to`."""

    to: int
    checkpoint: Checkpoint


class ManifestRead(msgspec.Struct, frozen=True):
    """The hashes of the checkpoint's chunks, or None if this store cannot serve that checkpoint."""

    to: int
    checkpoint: Checkpoint
    chunks: tuple[bytes, ...] | None


class ReadChunk(msgspec.Struct, frozen=True):
    """Read one chunk of a checkpoint for the peer `to`."""

    to: int
    checkpoint: Checkpoint
    hash: bytes


class ChunkRead(msgspec.Struct, frozen=True):
    """The chunk's data, or None if this store no longer has it."""

    to: int
    checkpoint: Checkpoint
    data: bytes | None


class Made(msgspec.Struct, frozen=True):
    """Notification that the store has reached a mark and has flushed a checkpoint there.

    A checkpoint made before a restart is reported when the log is opened. The driver lets the store
    apply only batches that are committed and durable here (C-2).
    """

    checkpoint: Checkpoint


class Damaged(msgspec.Struct, frozen=True):
    """Notification that the store is damaged or missing, and the log is too short to rebuild it.

    The replica then fetches a checkpoint from its peers (C-17).
    """

    store_op: int
    """The `store_op` that identifies the damaged store in the superblock."""


StoreDuty = MarkDamaged | Collect | StageChunk | Build | Use | ReadManifest | ReadChunk
StoreOutcome = Collected | ChunkStaged | Built | ManifestRead | ChunkRead | Made | Damaged
