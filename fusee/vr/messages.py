"""What the members of a group say to each other about the log.

Every message carries the epoch and the view it was said in; who said it comes from the
connection, never from the message. Batches travel as their canonical bytes and prove
themselves by their hash; what does not decode is refused by `decode` and counted by the
transport.

Paper: Liskov and Cowling, VR Revisited (2012), figure 2 and section 4. We differ: a view
change sends what a log holds above its commit position by identity and condition, and
bodies are asked for one by one; there is no recovery protocol, because promises are durable.
"""

from __future__ import annotations

from enum import IntEnum

import msgspec

from fusee.base.checksum import NO_HASH
from fusee.base.format_levels import INITIAL_LEVEL
from fusee.log.superblock import BatchId, Checkpoint, Member, Remembered


class Place(IntEnum):
    """In what condition a replica has the body of a batch (docs/internals/replication.md)."""

    MEMORY = 0
    """Readable, not durable, hence never acknowledged."""
    DURABLE = 1
    DAMAGED = 2
    """Its identity is known, its body is not: perhaps acknowledged, so no nack."""


class Held(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """One op of a log: which batch, in what condition. `prev` is empty where it is not known."""

    op: int
    hash: bytes
    prev: bytes
    place: Place = Place.DURABLE


class Message(msgspec.Struct, frozen=True, array_like=True, tag_field="type", gc=False):
    """What all messages say first. Not `kw_only`, which would put it last: a field that a later
    release appends to a message would then be taken for its epoch (K-4)."""

    epoch: int
    view: int


class Prepare(Message, frozen=True, tag=1):
    """The primary's next batch, and how far it knows the group to be decided."""

    batch: bytes
    commit: BatchId


class PrepareOk(Message, frozen=True, tag=2):
    """This member's disk holds everything up to `durable`. Also the answer to a heartbeat."""

    durable: BatchId
    head_op: int
    echo_ns: int = 0
    """`sent_ns` of the newest heartbeat that was heard; 0 if this answers none."""
    lag_ns: int = 0
    """How late the sender's loop wakes, but for a dozen times a minute."""
    echo_us: int = 0
    """What the sender's wall clock said when it heard that heartbeat; 0 where it does not tell."""
    has_room: bool = False
    """Whether it could lead at once: its disk has room for new work, and its run store works."""
    checkpoint: Checkpoint = Checkpoint()
    """The newest one that the sender's superblock names (C-1, C-5)."""


class Commit(Message, frozen=True, tag=3):
    """The primary's heartbeat."""

    commit: BatchId
    head_op: int
    sent_ns: int
    silence_ns: int = 0
    """After so long without a word a member suspects this primary."""
    acked: tuple[int, ...] = ()
    """By slot: how far each member has acknowledged the log of this view (RM-1)."""
    settled_op: int = 0
    """f + 1 members have a checkpoint of this op or of a later one (C-4)."""
    agreed: Checkpoint = Checkpoint()
    """A checkpoint that a quorum has named alike (C-18)."""
    backoff_ns: int = 0
    """The primary's back-off (N-14)."""


class ExitView(Message, frozen=True, tag=4):
    """The sender has not heard from the primary of `view` and would leave it (V-1)."""


class DoViewChange(Message, frozen=True, tag=5):
    """All that the new primary must know of one log to choose the log of `view` (8.2)."""

    log_view: int
    """0 for a log of an older epoch: of that nothing counts but what is decided."""
    vouch: BatchId
    """Where the log of `log_view` began."""
    commit: BatchId
    head_op: int
    unknown_op: int
    """First op of which the sender cannot say whether it acknowledged it; 0 for none."""
    unknown_op_max: int
    """Last such op."""
    suffix: tuple[Held, ...]
    """Every op above `commit`, in order."""
    remembered: tuple[Remembered, ...] = ()
    """What the sender knows the other members to have said (RM-3)."""
    clock_us: int = 0
    """What the sender's wall clock says; 0 where it does not tell."""


class StartView(Message, frozen=True, tag=6):
    """The log of `view`, by identity: `links` are the ops above `base`."""

    start: BatchId
    """The head of the log with which the view began."""
    commit: BatchId
    base: BatchId
    links: tuple[Held, ...]


class GetView(Message, frozen=True, tag=7):
    """Tell me the log of `view` or of a later one."""


class GetBatches(Message, frozen=True, tag=8):
    """Send these batches; one that cannot be read is not answered (H-3)."""

    wanted: tuple[BatchId, ...]


class Batches(Message, frozen=True, tag=9):
    """Batches that were asked for by identity."""

    batches: tuple[bytes, ...]


class GetLog(Message, frozen=True, tag=10):
    """Send the log of `view` behind `after`; before the view has begun, what is decided of it."""

    after: BatchId


class LogRange(Message, frozen=True, tag=11):
    """Batches of the log of `view`, the first one right behind `after`."""

    after: BatchId
    batches: tuple[bytes, ...]
    commit: BatchId


class EpochBegun(Message, frozen=True, tag=12):
    """Another epoch goes on than the one that was spoken of (M-5)."""

    members: tuple[Member, ...]
    start: BatchId
    """The batch that ended the epoch before, which is decided."""
    format_level: int = INITIAL_LEVEL


class Reminder(Message, frozen=True, tag=13):
    """What the sender knows the members to have said. Who is named compares it with itself."""

    remembered: tuple[Remembered, ...]
    backoff_ns: int = 0
    """The sender's back-off (N-14)."""
    head_op: int = -1
    """The last op that the sender has ordered as the primary of `view` (H-12); -1 from others."""


class Introduction(Message, frozen=True, tag=14):
    """Which start of its directory speaks. Said to whoever has reminded this replica (RM-2)."""

    own: Remembered
    fault: str = ""
    """Why this replica does not speak for its member any more."""
    readable_level: int = INITIAL_LEVEL
    """The newest format level that the sender reads (K-4)."""
    silence_ns: int = 0
    """The sender's configured silence timeout (N-15); 0 from the first release."""


class Offer(Message, frozen=True, tag=20):
    """The log that was asked for is gone; this checkpoint has what was in it."""

    checkpoint: Checkpoint


class GetManifest(Message, frozen=True, tag=21):
    """Of which chunks does this checkpoint consist?"""

    checkpoint: Checkpoint


class Manifest(Message, frozen=True, tag=22):
    """The hashes of the chunks of a checkpoint, in order."""

    checkpoint: Checkpoint
    chunks: tuple[bytes, ...]


class GetChunk(Message, frozen=True, tag=23):
    """Send this chunk of a checkpoint."""

    checkpoint: Checkpoint
    hash: bytes


class Chunk(Message, frozen=True, tag=24):
    """A chunk that was asked for. It proves itself by its hash."""

    data: bytes


CheckpointMessage = Offer | GetManifest | Manifest | GetChunk | Chunk
AnyMessage = (
    Prepare
    | PrepareOk
    | Commit
    | ExitView
    | DoViewChange
    | StartView
    | GetView
    | GetBatches
    | Batches
    | GetLog
    | LogRange
    | EpochBegun
    | CheckpointMessage
    | Reminder
    | Introduction
)

NOTHING = BatchId(0, NO_HASH)
"""The identity of what lies before the first batch."""

encode = msgspec.msgpack.Encoder().encode
"""Return the bytes of a message."""
_decode = msgspec.msgpack.Decoder(AnyMessage).decode


class BadMessage(ValueError):
    """Foreign bytes are no message."""


def decode(data: bytes | memoryview) -> AnyMessage:
    """Return the message whose bytes these are. Raises `BadMessage`."""
    try:
        return _decode(data)
    except (msgspec.MsgspecError, UnicodeDecodeError) as error:
        raise BadMessage(str(error)) from None
