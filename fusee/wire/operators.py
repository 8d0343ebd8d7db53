"""What operators ask a replica about its group, and what it answers.

Structs with tags, as msgpack in frames, behind an `AdminHello`. Fields are only ever appended,
each with a default, so that a command of one release can talk to a replica of another. A
question that changes something names the group and the view it was asked about: an answer that
is late, or a second operator, then changes nothing by mistake.
"""

from __future__ import annotations

from enum import StrEnum
from typing import TYPE_CHECKING, Annotated

import msgspec

from fusee.base.checksum import HASH_SIZE
from fusee.base.format_levels import INITIAL_LEVEL
from fusee.base.limits import (
    HANDOVER_GRACE_S,
    MEMBERS_MAX,
    SHARD_COUNT,
)
from fusee.log.superblock import BatchId, Member
from fusee.wire.body import Body, body_decoder
from fusee.wire.frame import BadFrame, FrameFault
from fusee.wire.hello import Identity, Number, Slot, Text
from fusee.wire.tables import is_table

if TYPE_CHECKING:
    from collections.abc import Callable

GRACE_MS_MAX = 3_600_000
"""All runs wait while a primary hands over."""
Level = Annotated[int, msgspec.Meta(ge=INITIAL_LEVEL, lt=2**32)]
Patience = Annotated[int, msgspec.Meta(ge=0, le=24 * 3_600_000)]


class Message(msgspec.Struct, frozen=True, omit_defaults=True):
    """Base of all questions and answers."""


class Status(StrEnum):
    """What a replica is or does. The values are on the wire: never rename one."""

    BLANK = "blank"
    """It belongs to no group yet."""
    LEARNER = "learner"
    RECOVERING = "recovering"
    """Its log is being read."""
    NORMAL = "normal"
    VIEW_CHANGE = "view_change"
    SYNCING = "syncing"
    """It is far behind and takes over the log of the others."""
    BARRED = "barred"
    STOPPED = "stopped"


# ---------------------------------------------------------------- questions


class AskStanding(Message, frozen=True, tag="standing"):
    """How do you stand?"""


class AskHistory(Message, frozen=True, tag="history"):
    """Which views have begun on you?"""


class Reserve(Message, frozen=True, tag="reserve"):
    """Keep yourself for this slot of a group that is being founded."""

    group_id: Identity
    slot: Slot


class Found(Message, frozen=True, tag="found"):
    """All of the group have reserved: this is its first table of members."""

    group_id: Identity
    members: tuple[Member, ...]
    head: BatchId = BatchId()
    """The last batch of the log that the group begins with, by slot 0's word."""
    shard_count: Number = SHARD_COUNT
    format_level: Level = INITIAL_LEVEL


class Learn(Message, frozen=True, tag="learn"):
    """Take the log of a group, to become `own` in it. To who is reserved for the slot."""

    group_id: Identity
    epoch: Number
    members: tuple[Member, ...]
    """Of the present epoch."""
    own: Member
    shard_count: Number = SHARD_COUNT
    format_level: Level = INITIAL_LEVEL


class Replace(Message, frozen=True, tag="replace"):
    """Let a learner have its slot. To the primary, which answers once the group has decided so."""

    group_id: Identity
    epoch: Number
    member: Member
    within_ms: Patience = 60_000
    """How long who asks waits. After that the members stay as they are (M-12)."""


class Grow(Message, frozen=True, tag="grow"):
    """Let learners have slots of their own, behind the others, all at once. As `Replace`."""

    group_id: Identity
    epoch: Number
    members: tuple[Member, ...]
    within_ms: Patience = 60_000


class RaiseLevel(Message, frozen=True, tag="raise_level"):
    """Commit a format level that every member reads (K-4). Asked and answered as `Replace` is."""

    group_id: Identity
    epoch: Number
    format_level: Level
    within_ms: Patience = 60_000


class Release(Message, frozen=True, tag="release"):
    """The group will not be founded: forget the reservation."""

    group_id: Identity


class HandOver(Message, frozen=True, tag="hand_over"):
    """Let another replica lead. To the primary of `view`. `by` says who asks, for the history."""

    group_id: Identity
    view: Number
    to: Slot
    grace_ms: Annotated[int, msgspec.Meta(ge=0, le=GRACE_MS_MAX)] = int(HANDOVER_GRACE_S * 1000)
    """How long step functions that run may take to end; nothing new begins meanwhile."""
    by: Text = ""


class LeaveView(Message, frozen=True, tag="leave_view"):
    """Suspect the primary of `view` now. To its backups; a quorum of them moves on."""

    group_id: Identity
    view: Number
    by: Text = ""


class GiveUp(Message, frozen=True, tag="give_up"):
    """Let the log end before a batch that nobody can decide about. To all who are there."""

    group_id: Identity
    op: Number
    hash: Annotated[bytes, msgspec.Meta(max_length=HASH_SIZE)] = b""
    by: Text = ""


class Drain(Message, frozen=True, tag="drain"):
    """You are about to be stopped: do not lead. Or with False, you may lead again."""

    group_id: Identity
    is_drained: bool = True


class RunsRequest(Message, frozen=True, tag="runs"):
    """A request about runs for the replica's engine, encoded as for `owner.sock`."""

    body: bytes


Question = (
    AskStanding
    | RunsRequest
    | AskHistory
    | Reserve
    | Found
    | Learn
    | Replace
    | Grow
    | RaiseLevel
    | Release
    | HandOver
    | LeaveView
    | GiveUp
    | Drain
)

# ---------------------------------------------------------------- answers


class PeerStanding(Message, frozen=True):
    """Another replica, as the one that answers sees it."""

    slot: Slot
    is_connected: bool = False
    heard_ms: Number | None = None
    """How long ago it said something; None for never."""
    durable_op: Number | None = None
    """How far its disk holds the log of this view. Only the primary is told."""
    lag_ops: Number | None = None
    lag_bytes: Number | None = None
    lag_ms: Number | None = None
    """Age of the oldest batch that its disk does not hold; 0 when there is none."""
    fault: Text = ""
    """Why it does not speak for its member any more, in its own words."""
    clock_ms: int | None = None
    """How far its wall clock is ahead of the middle one of the group. Only the primary is told."""
    echo_ms: Number | None = None
    """Age of the newest heartbeat that it has answered. Only the primary knows."""


class Opinion(Message, frozen=True):
    """What a member has said of a batch."""

    slot: Slot
    says: Text


class Undecided(Message, frozen=True):
    """A batch that the log of a view may have to hold, and that nobody can read."""

    op: Number
    hash: Annotated[bytes, msgspec.Meta(max_length=HASH_SIZE)] = b""
    """Empty where nobody knows which batch it was."""
    opinions: tuple[Opinion, ...] = ()
    """Of those who have reported for the view."""
    doubt_op: Number = 0
    """The last op that this replica may have acknowledged, though its log ends before it."""


class Standing(Message, frozen=True, tag="standing"):
    """One replica at one moment. Times are microseconds since 1970 by its own clock."""

    cluster: Text
    name: Text
    address: Text
    version: Text
    status: Text
    """A `Status`, or a word of a later release."""
    at_us: Number = 0
    incarnation: Identity = b""
    group_id: Identity = b""
    """Of the group it belongs to, or while it is blank, of the one it is reserved for."""
    slot: Slot = 0
    epoch: Number = 0
    members: tuple[Member, ...] = ()
    """The table that it goes by; empty while it is blank."""
    view: Number = 0
    log_view: Number = 0
    """The last view whose log it holds, hence the last one that it was normal in."""
    view_since_us: Number = 0
    is_leading: bool = False
    """It leads its view, and everything that it inherited is committed."""
    is_abdicated: bool = False
    is_repairing: bool = False
    head_op: Number = 0
    durable_op: Number = 0
    commit_op: Number = 0
    peers: tuple[PeerStanding, ...] = ()
    stopped: Text = ""
    """Why it has stopped for good."""
    has_log: bool = False
    """It is blank but for the log of an engine that ran alone, with which a group may begin."""
    is_drained: bool = False
    """It was told not to lead."""
    coming: tuple[Member, ...] = ()
    """Of a primary: who is to be a member as soon as it has the log."""
    learners: tuple[PeerStanding, ...] = ()
    """How far those are, by the slot that each is to have."""
    named: Annotated[tuple[Text, ...], msgspec.Meta(max_length=MEMBERS_MAX)] = ()
    """Of a replica that is blank: the addresses of its group, by the application's code."""
    undecided: Undecided | None = None
    """Why the view that it is to lead does not begin."""
    clock_ms: int | None = None
    """How far its own wall clock is ahead of the middle one; only a primary knows."""
    is_full: bool = False
    """Its disk has no room for new work."""
    repaired: Number = 0
    """So many damaged batches and copies of its superblock are whole again since it was started."""
    repaired_at_us: Number = 0
    """When the last of them was."""
    is_disputed: bool = False
    """It has seen run stores differ at a mark, and no quorum has agreed since (C-18)."""
    is_store_stuck: bool = False
    """Its run store is far behind and gets nowhere (RS-24)."""
    refused: dict[Text, Number] = {}
    """Connections that were refused, by it or to it, since it was started; by reason."""
    silence_ms: Number | None = None
    """After so long without a word it suspects its primary."""
    quorum_ms: Number | None = None
    """After so long without a quorum it stops acting as one."""
    backoff_ms: Number = 0
    """The silence timeout that back-off has set, or 0. `silence_ms` includes it."""
    readable_level: Level = INITIAL_LEVEL
    """The newest format level that its release reads."""
    format_level: Level = INITIAL_LEVEL
    """The level of its directory: the one that its group has committed, as far as it knows."""


class ViewBegun(Message, frozen=True):
    """A view that began on a replica. `cause` is a word; `took_ms` since the view before."""

    view: Number
    primary: Slot
    at_us: Number
    cause: Text
    took_ms: Number
    views_failed: Number = 0
    """So many views in between never began here."""
    by: Text = ""


class History(Message, frozen=True, tag="history"):
    """Views, the oldest first, as far back as the replica remembers."""

    views: tuple[ViewBegun, ...]


class Reserved(Message, frozen=True, tag="reserved"):
    """The replica is kept for the slot, durably."""

    incarnation: Identity


class Founded(Message, frozen=True, tag="founded"):
    """The replica belongs to the group, durably, and joins it."""

    head: BatchId = BatchId()
    """The last batch of its log: the group begins with that of slot 0."""
    shard_count: Number = SHARD_COUNT


class Released(Message, frozen=True, tag="released"):
    """The replica is as blank as before."""


class Replaced(Message, frozen=True, tag="replaced"):
    """The learners are members, or the format level is raised, for good."""

    epoch: Number


class CutOff(Message, frozen=True):
    """A step function that did not end before its primary handed over. It runs again."""

    run: str
    """Workflow id and ordinal."""
    step: str


class Begun(Message, frozen=True, tag="begun"):
    """The replica does it now; what comes of it shows in its standing."""

    cut_off: tuple[CutOff, ...] = ()
    note: Text = ""
    """What else people should know."""


class RunsAnswer(Message, frozen=True, tag="runs"):
    """The engine's encoded answer to a `RunsRequest`."""

    body: bytes


class No(Message, frozen=True, tag="no"):
    """It did nothing. `reason` is a `NoReason` or a later word, `text` is for people."""

    reason: Text
    text: Text


class NoReason(StrEnum):
    """Why nothing was done. The values are on the wire: never rename one."""

    RESERVED = "reserved"
    """For another group."""
    NOT_BLANK = "not_blank"
    NOT_RESERVED = "not_reserved"
    OTHER_GROUP = "other_group"
    OTHER_VIEW = "other_view"
    """Another view goes on by now: look again."""
    NOT_LEADING = "not_leading"
    LEADING = "leading"
    """It is the primary of the view that it is to leave."""
    OTHER_EPOCH = "other_epoch"
    """The members are others by now: look again."""
    CHANGING = "changing"
    """Other members are on their way already."""
    NOT_NEAR = "not_near"
    """In the time given not all learners have come near the log. The members stay as they are."""
    LEVEL_NOT_READ = "level_not_read"
    """A replica does not read the format level, or is not connected and so not known to."""
    BAD_TABLE = "bad_table"
    NOT_UNDERSTOOD = "not_understood"
    NOT_OPEN = "not_open"
    """No view change waits for anybody's word."""
    NOT_SERVING = "not_serving"
    """The replica's engine is not open."""
    FAILED = "failed"


Answer = Standing | History | Reserved | Founded | Released | Replaced | Begun | RunsAnswer | No


encode: Callable[[Question | Answer], bytes] = msgspec.msgpack.Encoder().encode
"""Return the body of the frames that carry a message."""
_decode_answer: Callable[[Body], Answer] = body_decoder(Answer)
decode_question: Callable[[Body], Question] = body_decoder(Question)
"""Return a question. Raises `BadFrame` on foreign bytes."""


def decode_answer(body: Body) -> Answer:
    """Return an answer. Raises `BadFrame` on foreign bytes."""
    answer = _decode_answer(body)
    if isinstance(answer, Standing) and answer.members and not is_table(answer.members):
        raise BadFrame(FrameFault.BAD_BODY, "its table of members is none")
    return answer
