"""The requests that operator commands send to a replica, and the replies.

They are tagged msgpack structs, sent in frames after an `AdminHello`. Fields are only ever
appended, each with a default, so that a command of one release can talk to a replica of another. A
request that changes something names the group and the view or epoch that it applies to, so a
delayed request or a second operator cannot change anything by mistake.
"""

from collections.abc import Callable
from enum import StrEnum
from typing import Annotated

import msgspec

from fusee.base.certificate_expiry import CertificateExpiry
from fusee.base.checksum import HASH_SIZE
from fusee.base.copy_progress import CopyProgress
from fusee.base.deploy_verdict import DeployVerdict
from fusee.base.format_levels import INITIAL_LEVEL
from fusee.base.limits import (
    HANDOVER_GRACE_S,
    MEMBERS_MAX,
    SHARD_COUNT,
)
from fusee.base.replica_settings import ReplicaSettings
from fusee.log.superblock import BatchId, Member
from fusee.wire.body import Body, body_decoder
from fusee.wire.frame import BadFrame, WireFrameFault
from fusee.wire.hello import Identity, Number, Slot, Text
from fusee.wire.member_table import is_table

GRACE_MS_MAX = 3_600_000
"""The longest grace period of a handover. It is limited because all runs wait meanwhile."""
Level = Annotated[int, msgspec.Meta(ge=INITIAL_LEVEL, lt=2**32)]
TimeoutMs = Annotated[int, msgspec.Meta(ge=0, le=24 * 3_600_000)]
GraceMs = Annotated[int, msgspec.Meta(ge=0, le=GRACE_MS_MAX)]
GRACE_MS = int(HANDOVER_GRACE_S * 1000)


class AdminMessage(msgspec.Struct, frozen=True, omit_defaults=True):
    """Base class of all operator requests and replies."""


class ReplicaCondition(StrEnum):
    """The state of a replica. The values are on the wire: never rename one."""

    BLANK = "blank"
    """It belongs to no group yet."""
    LEARNER = "learner"
    RECOVERING = "recovering"
    """Its log is being read."""
    NORMAL = "normal"
    VIEW_CHANGE = "view_change"
    SYNCING = "syncing"
    """It is far behind and is copying the log from its peers."""
    BARRED = "barred"
    STOPPED = "stopped"


# ---------------------------------------------------------------- requests


class GetStatus(AdminMessage, frozen=True, tag="standing"):
    """Request the replica's status. The reply is `StatusReply`."""


class GetViewHistory(AdminMessage, frozen=True, tag="history"):
    """Request the views that have begun on the replica. The reply is `ViewHistoryReply`."""


class Reserve(AdminMessage, frozen=True, tag="reserve"):
    """Reserve an uninitialised replica for a slot of a group."""

    group_id: Identity
    slot: Slot


class CreateGroup(AdminMessage, frozen=True, tag="found"):
    """Create the group with this first member table, after all its replicas are reserved."""

    group_id: Identity
    members: tuple[Member, ...]
    head: BatchId = BatchId()
    """The head of the log that the group begins with, as reported by slot 0."""
    shard_count: Number = SHARD_COUNT
    format_level: Level = INITIAL_LEVEL


class BecomeLearner(AdminMessage, frozen=True, tag="learn"):
    """Make a reserved replica a learner, which copies the log to become the member `own`."""

    group_id: Identity
    epoch: Number
    members: tuple[Member, ...]
    """The members of the current epoch."""
    own: Member
    shard_count: Number = SHARD_COUNT
    format_level: Level = INITIAL_LEVEL


class Replace(AdminMessage, frozen=True, tag="replace"):
    """Ask the primary to give a learner its slot. It replies once the change is committed."""

    group_id: Identity
    epoch: Number
    member: Member
    within_ms: TimeoutMs = 60_000
    """How long the operator waits.

    If the change could not be proposed by then, it is cancelled (M-12). The grace period is extra.
    """
    grace_ms: GraceMs = GRACE_MS
    """How long running step functions may take to finish before the epoch ends (HO-6)."""
    by: Text = ""
    """The operator, for the view history."""


class Grow(AdminMessage, frozen=True, tag="grow"):
    """Ask the primary to add learners in new slots, all at once. Otherwise like `Replace`."""

    group_id: Identity
    epoch: Number
    members: tuple[Member, ...]
    within_ms: TimeoutMs = 60_000
    grace_ms: GraceMs = GRACE_MS
    by: Text = ""


class RaiseLevel(AdminMessage, frozen=True, tag="raise_level"):
    """Ask the primary to raise the group's format level (K-4). Otherwise like `Replace`."""

    group_id: Identity
    epoch: Number
    format_level: Level
    within_ms: TimeoutMs = 60_000
    grace_ms: GraceMs = GRACE_MS
    by: Text = ""


class Shrink(AdminMessage, frozen=True, tag="shrink"):
    """Ask the primary to remove two of five members. Otherwise like `Replace`."""

    group_id: Identity
    epoch: Number
    removed: tuple[Identity, Identity]
    """The incarnations of those members."""
    within_ms: TimeoutMs = 60_000
    grace_ms: GraceMs = GRACE_MS
    by: Text = ""


class SetAddresses(AdminMessage, frozen=True, tag="set_addresses"):
    """Ask the primary to record new addresses of members (M-15). Otherwise like `Replace`."""

    group_id: Identity
    epoch: Number
    members: tuple[Member, ...]
    """The rows that change. They differ from the current ones only in their addresses."""
    within_ms: TimeoutMs = 60_000
    grace_ms: GraceMs = GRACE_MS
    by: Text = ""


class NoteOperator(AdminMessage, frozen=True, tag="note_operator"):
    """Tell a backup who asks for a change that removes the primary, whose history leaves too."""

    group_id: Identity
    epoch: Number
    command: Text
    """The subcommand of `fusee cluster`."""
    by: Text


class Redirect(AdminMessage, frozen=True, tag="redirect"):
    """Ask a member to connect to the others at addresses that the group has yet to record."""

    group_id: Identity
    members: tuple[Member, ...]
    """The whole member table, with those addresses."""
    within_ms: TimeoutMs = 60_000
    """After this time the member uses its own table again for new connections."""


MemberChange = Replace | Grow | Shrink | SetAddresses
"""The requests that change the member table."""
EpochChange = MemberChange | RaiseLevel
"""The requests that end the epoch."""


class Release(AdminMessage, frozen=True, tag="release"):
    """Cancel a reservation, because the group will not be created."""

    group_id: Identity


class HandOver(AdminMessage, frozen=True, tag="hand_over"):
    """Ask the primary of `view` to hand over to slot `to`.

    `by` names the operator in the history.
    """

    group_id: Identity
    view: Number
    to: Slot
    grace_ms: GraceMs = GRACE_MS
    """How long running step functions may take to finish. No new work starts meanwhile."""
    by: Text = ""


class LeaveView(AdminMessage, frozen=True, tag="leave_view"):
    """Ask a backup to suspect the primary of `view` now. A quorum of them starts a view change."""

    group_id: Identity
    view: Number
    by: Text = ""


class GiveUp(AdminMessage, frozen=True, tag="give_up"):
    """Let the log end before a batch that blocks the view change.

    Sent to all reachable replicas.
    """

    group_id: Identity
    op: Number
    hash: Annotated[bytes, msgspec.Meta(max_length=HASH_SIZE)] = b""
    by: Text = ""


class Drain(AdminMessage, frozen=True, tag="drain"):
    """Keep a replica that is about to be stopped from leading, or with False allow it again."""

    group_id: Identity
    is_drained: bool = True


class RunsRequest(AdminMessage, frozen=True, tag="runs"):
    """A request about runs for the replica's engine, encoded as for `owner.sock`."""

    body: bytes


Question = (
    GetStatus
    | RunsRequest
    | GetViewHistory
    | Reserve
    | CreateGroup
    | BecomeLearner
    | Replace
    | Grow
    | Shrink
    | SetAddresses
    | NoteOperator
    | Redirect
    | RaiseLevel
    | Release
    | HandOver
    | LeaveView
    | GiveUp
    | Drain
)

# ---------------------------------------------------------------- replies


class PeerReport(AdminMessage, frozen=True):
    """A peer, as the replying replica sees it."""

    slot: Slot
    is_connected: bool = False
    heard_ms: Number | None = None
    """The time since its last message, or None if there was none."""
    durable_op: Number | None = None
    """Its durable op in this view. Only the primary knows it."""
    lag_ops: Number | None = None
    lag_bytes: Number | None = None
    lag_ms: Number | None = None
    """Age of the oldest batch that its disk does not hold; 0 when there is none."""
    fault: Text = ""
    """The reason that it reported for being barred from the group."""
    clock_ms: int | None = None
    """How far its wall clock is ahead of the group's median. Only the primary knows it."""
    echo_ms: Number | None = None
    """Age of the newest heartbeat that it has answered. Only the primary knows."""
    certificate_end_s: float | None = None
    """The Unix time at which the last chain of certificates that it presented expires."""


class MemberBatchState(AdminMessage, frozen=True):
    """The state of an undecided batch on one member."""

    slot: Slot
    says: Text


class BlockingBatch(AdminMessage, frozen=True):
    """A batch that blocks a view change: it may be committed, and no replica can read it."""

    op: Number
    hash: Annotated[bytes, msgspec.Meta(max_length=HASH_SIZE)] = b""
    """The hash of the batch, or empty if it is unknown."""
    opinions: tuple[MemberBatchState, ...] = ()
    """One entry for each member that has reported its log for the view."""
    doubt_op: Number = 0
    """The last op that this replica may have acknowledged, though its log ends before it."""


class StatusReply(AdminMessage, frozen=True, tag="standing"):
    """A snapshot of a replica's status. Times are microseconds since 1970 by its own clock."""

    cluster: Text
    name: Text
    address: Text
    version: Text
    status: Text
    """A `ReplicaCondition`, or a value that a later release has added."""
    at_us: Number = 0
    incarnation: Identity = b""
    group_id: Identity = b""
    """The group that it belongs to or, while it is blank, that it is reserved for."""
    slot: Slot = 0
    epoch: Number = 0
    members: tuple[Member, ...] = ()
    """Its current member table, or empty while it is blank."""
    view: Number = 0
    log_view: Number = 0
    """The last view whose log it installed, which is the last view it was in status normal in."""
    view_since_us: Number = 0
    is_leading: bool = False
    """Whether it is the primary and every batch that it inherited is committed."""
    is_abdicated: bool = False
    is_repairing: bool = False
    head_op: Number = 0
    durable_op: Number = 0
    commit_op: Number = 0
    peers: tuple[PeerReport, ...] = ()
    stopped: Text = ""
    """Why it has stopped permanently, if it has."""
    has_log: bool = False
    """Whether it is blank but has a standalone engine's log, from which a group can start."""
    is_drained: bool = False
    """Whether an operator has drained it, so that it avoids leading."""
    coming: tuple[Member, ...] = ()
    """On the primary, the learners that will become members once they have caught up."""
    learners: tuple[PeerReport, ...] = ()
    """The progress of those learners, each under the slot that it will get."""
    configured_address: Text = ""
    """On a member, its own address in its configuration. Earlier releases do not report it."""
    start_id: bytes = b""
    """The random ID of this start of its directory. Two IDs at one time reveal a copy (L-9)."""
    named: Annotated[tuple[Text, ...], msgspec.Meta(max_length=MEMBERS_MAX)] = ()
    """On a blank replica, the addresses of the group as configured in the application."""
    undecided: BlockingBatch | None = None
    """The batch that blocks the view that this replica should lead."""
    clock_ms: int | None = None
    """How far its wall clock is ahead of the group's median. Only the primary knows it."""
    is_full: bool = False
    """Its disk has no room for new work."""
    repaired: Number = 0
    """How many damaged batches and superblock copies it has repaired since it started."""
    repaired_at_us: Number = 0
    """The time of the last repair."""
    is_disputed: bool = False
    """It has seen run stores differ at a mark, and no quorum has agreed since (C-18)."""
    is_store_stuck: bool = False
    """Whether its run store is far behind and makes no progress (RS-24)."""
    refused: dict[Text, Number] = {}
    """Refused connections, incoming and outgoing, since it started, counted by reason."""
    silence_ms: Number | None = None
    """How long it waits for a message before it suspects its primary."""
    quorum_ms: Number | None = None
    """How long it keeps acting as primary without a quorum."""
    backoff_ms: Number = 0
    """The silence timeout that back-off has set, or 0. `silence_ms` includes it."""
    readable_level: Level = INITIAL_LEVEL
    """The newest format level that its release reads."""
    format_level: Level = INITIAL_LEVEL
    """The level of its directory: the one that its group has committed, as far as it knows."""
    is_blocked: bool = False
    """Whether its application's event loop has stopped answering."""
    key_problem: Text = ""
    """Why its encryption keys keep it from leading, as words that follow its name."""
    missing_code: tuple[str, ...] = ()
    """What it lacks that open runs or schedules need, as "name@version" or "name"."""
    settings: ReplicaSettings | None = None
    certificate: CertificateExpiry | None = None
    log_fault: Text = ""
    """Why its next open would rebuild or refuse its log, if it knows a reason (H-13)."""
    lacks_listener: bool = False
    """Whether it is a server without `server.listen`, in a group where a quorum has one."""
    key_id: Text = ""
    """The key with which it encrypts as the primary; empty if it would not encrypt."""
    damaged_ops: tuple[Number, ...] = ()
    """The first ops of its log that it cannot read, and that its checkpoint does not cover."""
    views_failed: Number = 0
    """How many views in a row it has entered without joining them; 0 in status normal."""
    is_disk_hung: bool = False
    """Whether a write to its log has not returned for seconds."""
    deploy_check: DeployVerdict | None = None
    copy: CopyProgress | None = None
    """Its part in a copy of the run store or of the log, as the donor or as the receiver."""
    directory: Text = ""
    """The absolute path of its data directory on its host, or empty if that cannot be sent."""


class ViewBegun(AdminMessage, frozen=True):
    """A view that began on a replica, why, and how long after it left the previous view."""

    view: Number
    primary: Slot
    at_us: Number
    cause: Text
    took_ms: Number
    views_failed: Number = 0
    """How many views in between never began here."""
    by: Text = ""
    name: Text = ""
    """The primary's name, if it was recorded. Its slot may belong to another member by now."""


class ViewHistoryReply(AdminMessage, frozen=True, tag="history"):
    """The views that the replica remembers, oldest first."""

    views: tuple[ViewBegun, ...]


class Reserved(AdminMessage, frozen=True, tag="reserved"):
    """The replica has durably reserved itself for the slot."""

    incarnation: Identity


class GroupCreated(AdminMessage, frozen=True, tag="founded"):
    """The replica has durably recorded its group, and is joining it."""

    head: BatchId = BatchId()
    """The head of its log. The group begins with the log of slot 0."""
    shard_count: Number = SHARD_COUNT


class Released(AdminMessage, frozen=True, tag="released"):
    """The reservation is cancelled."""


class InterruptedStep(AdminMessage, frozen=True):
    """A step function that did not finish within its grace period. It will run again."""

    run: str
    """Workflow id and ordinal."""
    step: str


class Replaced(AdminMessage, frozen=True, tag="replaced"):
    """The change of the members or of the format level is committed."""

    epoch: Number
    cut_off: tuple[InterruptedStep, ...] = ()
    note: Text = ""
    """Additional information for the operator."""


class OperationStarted(AdminMessage, frozen=True, tag="begun"):
    """The replica has started the operation. Its `StatusReply` will show the result."""

    cut_off: tuple[InterruptedStep, ...] = ()
    note: Text = ""
    """Additional information for the operator."""


class RunsAnswer(AdminMessage, frozen=True, tag="runs"):
    """The engine's encoded answer to a `RunsRequest`."""

    body: bytes


class RequestRefusal(AdminMessage, frozen=True, tag="no"):
    """The request was refused. `reason` is a `RequestRefusalReason` or a newer value; `text` is for
    display."""

    reason: Text
    text: Text
    cut_off: tuple[InterruptedStep, ...] = ()
    """The steps that were interrupted for a change of epoch, which has then failed."""
    note: Text = ""


class RequestRefusalReason(StrEnum):
    """Why a request was refused. The values are on the wire: never rename one."""

    RESERVED = "reserved"
    """The replica is reserved for another group."""
    NOT_BLANK = "not_blank"
    NOT_RESERVED = "not_reserved"
    OTHER_GROUP = "other_group"
    OTHER_VIEW = "other_view"
    """The view has changed. Read the status again."""
    NOT_LEADING = "not_leading"
    LEADING = "leading"
    """The replica is the primary of the view that it was asked to leave."""
    OTHER_EPOCH = "other_epoch"
    """The members have changed. Read the status again."""
    CHANGING = "changing"
    """Another change of members is in progress."""
    NOT_NEAR = "not_near"
    """Not all learners and awaited members caught up in time. The members are unchanged."""
    LEVEL_NOT_READ = "level_not_read"
    """A replica cannot read the format level, or is disconnected so that its level is unknown."""
    BAD_TABLE = "bad_table"
    NOT_UNDERSTOOD = "not_understood"
    NOT_OPEN = "not_open"
    """No view change is waiting for an operator's decision."""
    NOT_SERVING = "not_serving"
    """The replica's engine is not open."""
    FAILED = "failed"


Answer = (
    StatusReply
    | ViewHistoryReply
    | Reserved
    | GroupCreated
    | Released
    | Replaced
    | OperationStarted
    | RunsAnswer
    | RequestRefusal
)


encode: Callable[[Question | Answer], bytes] = msgspec.msgpack.Encoder().encode
"""Encode a request or a reply as a frame body."""
_decode_answer: Callable[[Body], Answer] = body_decoder(Answer)
decode_question: Callable[[Body], Question] = body_decoder(Question)
"""Decode a request. Raises `BadFrame` on invalid bytes."""


def decode_answer(body: Body) -> Answer:
    """Decode a reply. Raises `BadFrame` on invalid bytes."""
    answer = _decode_answer(body)
    if isinstance(answer, StatusReply) and answer.members and not is_table(answer.members):
        raise BadFrame(WireFrameFault.BAD_BODY, "the member table in the reply is invalid")
    return answer
