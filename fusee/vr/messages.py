"""The messages of the replication protocol, and their encoding.

Every message carries the sender's epoch and view. The receiver identifies the sender by the
connection, never by the message. Batches are sent as their canonical bytes and verified by their
hash. `decode` rejects malformed bytes, and the transport counts them.

Paper: Liskov and Cowling, VR Revisited (2012), figure 2 and section 4. Unlike in the paper, a view
change sends only the identity and state of each uncommitted batch, and bodies are fetched
separately. There is no recovery protocol, because a replica saves its view and log before it relies
on them.
"""

from enum import IntEnum

import msgspec

from fusee.base.checksum import NO_HASH
from fusee.base.format_levels import INITIAL_LEVEL
from fusee.base.replica_settings import ReplicaSettings
from fusee.log.superblock import BatchId, Checkpoint, Member, MemberWatermark

WORKERS_REACH = 8
"""More than any number of peers, because a server without workers can run nothing."""


class BodyState(IntEnum):
    """The state of a batch's body on one replica (docs/internals/replication.md)."""

    MEMORY = 0
    """Readable but not durable, and therefore never acknowledged."""
    DURABLE = 1
    DAMAGED = 2
    """The identity is known but the body is unreadable.

    It may have been acked, so this is no nack.
    """


class BatchSummary(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The identity and state of one batch in a log. `prev` is empty if it is unknown."""

    op: int
    hash: bytes
    prev: bytes
    place: BodyState = BodyState.DURABLE


class Hang(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The primary of `view` has handed over at `head_op`, because its application hung."""

    view: int
    head_op: int
    count: int
    """How many primaries in a row have done so, including that one."""


class Message(msgspec.Struct, frozen=True, array_like=True, tag_field="type", gc=False):
    """The fields that every message starts with.

    This struct must not be `kw_only`, which would encode these fields last. A field that a later
    release appends to a message would then be read as the epoch (K-4).
    """

    epoch: int
    view: int


class Prepare(Message, frozen=True, tag=1):
    """The primary's next batch, with its commit position."""

    batch: bytes
    commit: BatchId


class PrepareOk(Message, frozen=True, tag=2):
    """A backup's ack of every batch up to `durable`. It is also the reply to a heartbeat."""

    durable: BatchId
    head_op: int
    echo_ns: int = 0
    """`sent_ns` of the newest heartbeat received, or 0 if there was none."""
    lag_ns: int = 0
    """The worst wake-up delay of the sender's loop, ignoring a dozen outliers per minute."""
    echo_us: int = 0
    """The sender's wall clock when it received that heartbeat, or 0 if not reported."""
    has_room: bool = False
    """Whether the sender could lead at once: its disk has free space and its run store works."""
    checkpoint: Checkpoint = Checkpoint()
    """The checkpoint in the sender's superblock, which its run store holds (C-1, C-5)."""
    is_unfit: bool = False
    """Whether the sender's engine could not run the workflows if it were elected (GN-20)."""
    is_drained: bool = False
    """Whether an operator is about to stop the sender (GN-8)."""
    missing_code_count: int = 0
    """How many workflow versions the sender lacks that open runs or schedules need (GN-23)."""
    deploy_rank: int = 0
    """The sender's `DeployRank`: 0 unless its deploy check is under way or has failed (DC-8)."""
    reach: int = 0
    """How many members the sender is connected to, plus `WORKERS_REACH` if it is a server that
    workers reach (PG-5)."""


class Commit(Message, frozen=True, tag=3):
    """The primary's heartbeat."""

    commit: BatchId
    head_op: int
    sent_ns: int
    silence_ns: int = 0
    """How long a backup should wait for a message before it suspects this primary."""
    acked: tuple[int, ...] = ()
    """The op that each member has acknowledged in this view, by slot (RM-1)."""
    settled_op: int = 0
    """At least f + 1 members have a checkpoint at this op or a later one (C-4)."""
    agreed: Checkpoint = Checkpoint()
    """A checkpoint that a quorum has reported with the same content id (C-18)."""
    backoff_ns: int = 0
    """The primary's back-off, so that all members wait equally long for it (N-14)."""
    deploy_rank: int = 0
    """The primary's `DeployRank`."""
    is_idle: bool = False
    """Whether the primary's engine does not lead yet (DC-13)."""


class ExitView(Message, frozen=True, tag=4):
    """The sender suspects the primary of `view` and asks for a view change (V-1)."""


class DoViewChange(Message, frozen=True, tag=5):
    """A member's report of its log, from which the primary of `view` selects the new log."""

    log_view: int
    """The sender's log view, or 0 for a log of an older epoch, of which only committed ops count.
    """
    vouch: BatchId
    """The head of the log with which `log_view` began."""
    commit: BatchId
    head_op: int
    unknown_op: int
    """The first op that the sender may or may not have acknowledged, or 0 if there is none."""
    unknown_op_max: int
    """The last such op."""
    suffix: tuple[BatchSummary, ...]
    """Every op above `commit`, in order."""
    remembered: tuple[MemberWatermark, ...] = ()
    """What the sender knows about the other members' earlier starts, views and acks (RM-3)."""
    clock_us: int = 0
    """The sender's wall clock, or 0 if not reported."""
    hang: Hang | None = None
    """The last hang that the sender knows, while its back-off lasts (PG-7)."""


class StartView(Message, frozen=True, tag=6):
    """The primary announces the log of `view`. `links` identifies the batches above `base`."""

    start: BatchId
    """The head of the log with which the view began."""
    commit: BatchId
    base: BatchId
    links: tuple[BatchSummary, ...]


class GetView(Message, frozen=True, tag=7):
    """A request for the StartView of `view` or of a later view."""


class GetBatches(Message, frozen=True, tag=8):
    """A request for batches by identity. The receiver omits those that it cannot read (H-3)."""

    wanted: tuple[BatchId, ...]


class Batches(Message, frozen=True, tag=9):
    """The reply to GetBatches."""

    batches: tuple[bytes, ...]


class GetLog(Message, frozen=True, tag=10):
    """A request for the log of `view` after `after`.

    During a view change, for its committed part.
    """

    after: BatchId


class LogRange(Message, frozen=True, tag=11):
    """The reply to GetLog: consecutive batches of the log of `view` that follow `after`."""

    after: BatchId
    batches: tuple[bytes, ...]
    commit: BatchId


class EpochBegun(Message, frozen=True, tag=12):
    """The current epoch's member table, sent to a replica that is still in an older one (M-5)."""

    members: tuple[Member, ...]
    start: BatchId
    """The committed batch that ended the previous epoch."""
    format_level: int = INITIAL_LEVEL


class Reminder(Message, frozen=True, tag=13):
    """What the sender knows about each member. The receiver checks its own row for a rollback."""

    remembered: tuple[MemberWatermark, ...]
    backoff_ns: int = 0
    """The sender's back-off, so that a peer that has restarted learns it again (N-14)."""
    head_op: int = -1
    """The sender's head if it is the primary of `view`, otherwise -1 (H-12)."""


class Introduction(Message, frozen=True, tag=14):
    """The reply to a Reminder.

    It identifies the sender's directory and its current start (RM-2).
    """

    own: MemberWatermark
    fault: str = ""
    """Why the sender is barred from the group, or empty if it is not."""
    readable_level: int = INITIAL_LEVEL
    """The newest format level that the sender reads (K-4)."""
    silence_ns: int = 0
    """The sender's configured silence timeout (N-15)."""
    settings: ReplicaSettings | None = None
    """The sender's configuration (AD-21)."""


class Ping(Message, frozen=True, tag=15):
    """Shows that a connection which is otherwise idle still works (GN-22). It has no reply.

    Only a peer that reads format level 6 gets it, and the protocol ignores it.
    """


class Offer(Message, frozen=True, tag=20):
    """The requested part of the log is gone. The sender offers this checkpoint instead."""

    checkpoint: Checkpoint


class GetManifest(Message, frozen=True, tag=21):
    """A request for the list of a checkpoint's chunks."""

    checkpoint: Checkpoint


class Manifest(Message, frozen=True, tag=22):
    """The hashes of the chunks of a checkpoint, in order."""

    checkpoint: Checkpoint
    chunks: tuple[bytes, ...]


class GetChunk(Message, frozen=True, tag=23):
    """A request for one chunk of a checkpoint."""

    checkpoint: Checkpoint
    hash: bytes


class Chunk(Message, frozen=True, tag=24):
    """The reply to GetChunk. The receiver identifies and verifies the chunk by its hash."""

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
    | Ping
)

NOTHING = BatchId(0, NO_HASH)
"""The head of an empty log."""

encode = msgspec.msgpack.Encoder().encode
"""Return the bytes of a message."""
_decode = msgspec.msgpack.Decoder(AnyMessage).decode


class BadMessage(ValueError):
    """The received bytes are not a valid protocol message."""


def decode(data: bytes | memoryview) -> AnyMessage:
    """Decode a message. Raises `BadMessage` if the bytes are malformed."""
    try:
        return _decode(data)
    except (msgspec.MsgspecError, UnicodeDecodeError) as error:
        raise BadMessage(str(error)) from None
