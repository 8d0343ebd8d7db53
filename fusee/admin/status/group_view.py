"""A group as operators see it: what the answers of its replicas amount to.

Everything here is of one look. What is known from before is marked as such, with its age (AD-2).
"""

from __future__ import annotations

from enum import StrEnum
from typing import TYPE_CHECKING

import msgspec

from fusee.base.format_levels import INITIAL_LEVEL
from fusee.wire.admin_messages import ReplicaCondition

if TYPE_CHECKING:
    from fusee.vr.status import NodeStatus
    from fusee.wire.admin_messages import StatusReply

HAS_LOG = "has_log"
"""Flag of a blank replica whose directory has the log of an engine that ran alone."""
RESERVED = "reserved"
"""Flag of a blank replica that the table names: an init was cut off before it came to it."""
CUT_OFF = "cut_off"
"""Flag of a replica that is in the view of the primary, and does not answer its heartbeats."""
BEHIND = "behind"
"""Flag of a backup whose disk is so far behind that commits would wait for it."""


def flags_of(replica: StatusReply | NodeStatus) -> dict[str, bool]:
    """Return the flags that a replica knows of itself, and whether each holds."""
    return {
        "abdicated": replica.is_abdicated,
        "repairing": replica.is_repairing,
        "drained": replica.is_drained,
        "full": replica.is_full,
        "disputed": replica.is_disputed,
        "store_stuck": replica.is_store_stuck,
    }


class State(StrEnum):
    """Whether a group does its work. There are no other words for it."""

    HEALTHY = "healthy"
    """Every replica is there and does its part."""
    DEGRADED = "degraded"
    """It commits, but something is to be done."""
    UNAVAILABLE = "unavailable"
    """Nothing commits, as far as can be told."""


class ReasonCode(StrEnum):
    """Why a group is not healthy. The values are in JSON: never rename one."""

    REPLICA_UNREACHABLE = "replica_unreachable"
    REPLICA_BLANK = "replica_blank"
    """Its directory is empty: the one that was a member is lost, or an init was cut off."""
    REPLICA_SET_BACK = "replica_set_back"
    """Its directory is an older copy of what the member had: it must be replaced."""
    REPLICA_NOT_NORMAL = "replica_not_normal"
    REPLICA_REPAIRING = "replica_repairing"
    REPLICA_IN_OTHER_VIEW = "replica_in_other_view"
    """It is normal, in a view that is over, or has only begun."""
    REPLICA_CUT_OFF = "replica_cut_off"
    """It does not hear the primary, or is not heard by it."""
    REPLICA_UNCONNECTED = "replica_unconnected"
    """It follows the primary, and has no connection to another member that does its part."""
    REPLICA_BEHIND = "replica_behind"
    """It catches up, or its disk hangs."""
    STORES_DIFFER = "stores_differ"
    """It has seen run stores differ, and no quorum says yet which is right."""
    DISK_FULL = "disk_full"
    """It has no room for new work; whoever leads on such a disk refuses starts."""
    STORE_STUCK = "store_stuck"
    """Its run store cannot be written; whoever leads with such a one lets new work wait."""
    CLOCK_APART = "clock_apart"
    """Its wall clock says something else than those of the others."""
    RUNS_HELD = "runs_held"
    """Some runs cannot go on without an operator. This says nothing about the quorum."""
    NOT_INITIALISED = "not_initialised"
    NO_QUORUM = "no_quorum"
    NO_PRIMARY = "no_primary"
    """A quorum answers, and none of them leads it."""
    UNDECIDED = "undecided"
    """A batch can be read by none of them, and it was perhaps acknowledged."""
    TWO_PRIMARIES = "two_primaries"
    """An invariant is broken: two replicas lead one view."""


NO_PART = (
    ReplicaCondition.BLANK,
    ReplicaCondition.LEARNER,
    ReplicaCondition.BARRED,
    ReplicaCondition.STOPPED,
)
"""Who is in one of these answers, and does not help to make a quorum."""


class Reason(msgspec.Struct, frozen=True, omit_defaults=True):
    """One thing that is not as it should be."""

    code: ReasonCode
    text: str
    replica: str | None = None


SET_BACK = "set_back"
"""The trouble of such a replica."""


class ReplicaRole(StrEnum):
    """What a replica is in its group now."""

    PRIMARY = "primary"
    BACKUP = "backup"
    NONE = "none"
    """It answers, and is neither."""
    UNKNOWN = "unknown"
    """It does not answer."""


class LastKnown(msgspec.Struct, frozen=True, omit_defaults=True):
    """What was true of a replica when it was last heard, by this command or by the others."""

    age_ms: int | None = None
    view: int | None = None
    durable_op: int | None = None
    commit_op: int | None = None
    version: str | None = None


class ReplicaView(msgspec.Struct, frozen=True, omit_defaults=True):
    """One member of the table. Without `status` it did not answer, and nothing here is of now."""

    slot: int
    name: str
    address: str
    incarnation: bytes
    """Of the directory that is the member; empty while there is no table."""
    role: ReplicaRole
    status: str | None = None
    view: int | None = None
    durable_op: int | None = None
    commit_op: int | None = None
    lag_ops: int | None = None
    """How far its disk is behind the primary's log, by the primary's word. Never negative."""
    lag_bytes: int | None = None
    lag_ms: int | None = None
    rtt_us: int | None = None
    """From this command's question to its answer, the connection included."""
    version: str | None = None
    clock_ms: int | None = None
    """How far its wall clock is ahead of the middle one of the group, by the primary's word."""
    repaired: int = 0
    """So many damaged parts of its log and superblock were made whole since it was started."""
    repaired_ago_ms: int | None = None
    flags: tuple[str, ...] = ()
    """The words behind its status (docs/cli.md), or `has_log`."""
    trouble: str | None = None
    text: str = ""
    """Of the trouble, for people."""
    last_known: LastKnown | None = None
    refused: dict[str, int] = {}
    silence_ms: int | None = None
    quorum_ms: int | None = None
    backoff_ms: int = 0
    readable_level: int | None = None
    """The newest format level that it reads; None unless it has answered as this member."""
    unconnected: tuple[str, ...] = ()
    """Of a backup: the members that do their part, and to which it has no connection."""

    @property
    def is_reachable(self) -> bool:
        """Whether it answered."""
        return self.status is not None

    @property
    def does_its_part(self) -> bool:
        """Whether it leads, or follows who does."""
        return self.role in (ReplicaRole.PRIMARY, ReplicaRole.BACKUP)

    @property
    def keeps_up(self) -> bool:
        """Whether the next commit could rest on it (AD-9)."""
        return self.does_its_part and BEHIND not in self.flags

    @property
    def can_go_on(self) -> bool:
        """Whether it counts when another one is lost, who may have what it is repairing."""
        return self.keeps_up and "repairing" not in self.flags


class PrimaryInfo(msgspec.Struct, frozen=True):
    """Who leads, or did."""

    replica: str
    slot: int
    view: int
    since_us: int = 0
    """When its view began; 0 where that is not known."""
    silent_ms: int | None = None
    """Of a past one: how long nobody has heard of it."""


class ForeignReplica(msgspec.Struct, frozen=True):
    """An address that was asked and is no member's. It does not count."""

    address: str
    text: str


class Learner(msgspec.Struct, frozen=True):
    """A replica that is to be a member, and is none yet. It does not count."""

    slot: int
    name: str
    address: str
    status: str
    lag_ops: int | None = None
    """How much of the log it misses, by the primary's word; None where it has said nothing."""
    is_awaited: bool = False
    """The primary takes it in as soon as it has the log: somebody waits for that."""


class RunCounts(msgspec.Struct, frozen=True):
    """The open runs of a group, as its primary has counted them."""

    open: int
    held: dict[str, int]
    """How many of them are held, by reason."""


class GroupView(msgspec.Struct, frozen=True):
    """A group at one look."""

    cluster: str
    group_id: bytes
    state: State
    reasons: tuple[Reason, ...]
    epoch: int
    quorum: int
    """So many members make one."""
    answering: int
    spare: int
    """So many members more can be lost before nothing commits; 0 while nothing does."""
    primary: PrimaryInfo | None
    last_primary: PrimaryInfo | None
    """Only where there is no primary."""
    confirmed_op: int | None
    """So far a quorum has acknowledged the log to the primary since its view began."""
    commit_op: int | None
    """While there is a primary. Otherwise at least so much is committed."""
    seen_at_us: int
    seen_through: str
    """A replica whose table of members this is."""
    replicas: tuple[ReplicaView, ...]
    strays: tuple[ForeignReplica, ...]
    newcomers: tuple[Learner, ...] = ()
    planned: tuple[str, ...] = ()
    """While there is no group: where its replicas are to be, by the application's code."""
    format_level: int = INITIAL_LEVEL
    """The format level that the group has committed (K-4)."""
    runs: RunCounts | None = None
    """None unless the primary was asked for them and has answered."""

    @property
    def is_initialised(self) -> bool:
        """Whether any replica that answered belongs to a group."""
        return self.epoch > 0

    def named(self, name: str) -> ReplicaView | None:
        """Return the replica of a name."""
        return next((replica for replica in self.replicas if replica.name == name), None)
