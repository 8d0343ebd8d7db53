"""What a replica asks of the run store, and what it hears back.

The store belongs to somebody else: to the protocol it is a checkpoint, which is an op, the hash
of its batch and a content id, and some chunks that are known by their hashes. Any replica cuts
the same checkpoint into the same chunks.

A duty is answered by the outcome below it, through `Replica.on_store`. They are carried out in
order, and a failed one stops the replica (S-8).
"""

from __future__ import annotations

import msgspec

from fusee.log.superblock import Checkpoint


class Collect(msgspec.Struct, frozen=True):
    """Make ready to take the chunks of a checkpoint. Those that are not among them may go."""

    checkpoint: Checkpoint
    chunks: tuple[bytes, ...]
    """Their hashes, in order."""


class Collected(msgspec.Struct, frozen=True):
    """Chunks can be laid down."""

    checkpoint: Checkpoint
    held: frozenset[bytes]
    """Those that lie there already, from before a restart or from an older checkpoint."""


class StageChunk(msgspec.Struct, frozen=True):
    """Lay down a chunk, durably, beside the store in force."""

    checkpoint: Checkpoint
    hash: bytes
    data: bytes


class ChunkStaged(msgspec.Struct, frozen=True):
    """A chunk is durable."""

    checkpoint: Checkpoint
    hash: bytes


class Build(msgspec.Struct, frozen=True):
    """Make a store of the chunks, durable with its directory entry, and read it back once."""

    checkpoint: Checkpoint


class Built(msgspec.Struct, frozen=True):
    """A store lies beside the one in force. What it really holds is told by its content id."""

    checkpoint: Checkpoint
    content_id: bytes


class Distrust(msgspec.Struct, frozen=True):
    """At this checkpoint the store in force held something else than a quorum; then `Ruined`."""

    checkpoint: Checkpoint


class Use(msgspec.Struct, frozen=True):
    """The superblock names the store that was built: go on with that one.

    It has no outcome. Where a crash comes first, the next opening finds it by the superblock.
    """

    checkpoint: Checkpoint


class ReadManifest(msgspec.Struct, frozen=True):
    """A member wants to know of which chunks a checkpoint consists."""

    to: int
    checkpoint: Checkpoint


class ManifestRead(msgspec.Struct, frozen=True):
    """These are the hashes of the chunks; None if this store cannot give that checkpoint."""

    to: int
    checkpoint: Checkpoint
    chunks: tuple[bytes, ...] | None


class ReadChunk(msgspec.Struct, frozen=True):
    """A member wants a chunk."""

    to: int
    checkpoint: Checkpoint
    hash: bytes


class ChunkRead(msgspec.Struct, frozen=True):
    """This is it; None if this store does not have it any more."""

    to: int
    checkpoint: Checkpoint
    data: bytes | None


class Made(msgspec.Struct, frozen=True):
    """The store has come to a mark of the log and was flushed there. Nobody asks for this.

    What it had made before the replica came back is told when the log is opened.
    The driver lets the store apply what is decided and durable here, and no more (C-2).
    """

    checkpoint: Checkpoint


class Ruined(msgspec.Struct, frozen=True):
    """The store in force is damaged or gone, and the log does not reach back to make up for that.

    Nobody asks for this, either (C-17).
    """

    store_op: int
    """Which one it is, by the superblock."""


StoreDuty = Distrust | Collect | StageChunk | Build | Use | ReadManifest | ReadChunk
StoreOutcome = Collected | ChunkStaged | Built | ManifestRead | ChunkRead | Made | Ruined
