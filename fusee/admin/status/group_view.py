"""The types that describe a group to operators.

A view holds the results of one poll. Older values are kept apart, with their age (AD-2).
"""

from enum import StrEnum

import msgspec

from fusee.base.deploy_verdict import DeployRank, DeployVerdict, rank_of
from fusee.base.format_levels import INITIAL_LEVEL
from fusee.base.measurements import PoolUsage
from fusee.base.store_usage import StoreUsage
from fusee.base.worker_report import WorkerReport
from fusee.wire.admin_messages import ReplicaCondition, StatusReply
lazy from fusee.vr.status import NodeStatus

HAS_LOG = "has_log"
"""The flag of a blank replica whose directory holds a standalone engine's log."""
RESERVED = "reserved"
"""The flag of a blank replica that is in the member table, because an init was interrupted."""
CUT_OFF = "cut_off"
"""The flag of a replica that is in the primary's view but does not answer its heartbeats."""
BEHIND = "behind"
"""The flag of a backup whose disk is so far behind that commits would wait for it."""
BLOCKED = "blocked"
"""The flag of a replica whose application's event loop does not answer."""
WRONG_KEYS = "wrong_keys"
"""The flag of a replica whose encryption keys do not fit those of its group."""
NOT_LISTENING = "not_listening"
"""The flag of a server that accepts no workers over TCP, although most of its group do."""
CHECKING_BUILD, FAILED_BUILD = "checking_build", "failed_build"
"""The flags of a replica whose deploy check is under way, or has failed."""

_LEAD_OBSTACLES = {
    BLOCKED: "has a blocked event loop",
    WRONG_KEYS: "has other encryption keys",
    NOT_LISTENING: "lacks server.listen, so workers cannot reach it over TCP",
    CHECKING_BUILD: "has not finished its deploy check",
    FAILED_BUILD: "has failed its deploy check",
}
_WRITE_OBSTACLES = {
    "full": "has a full disk",
    "store_stuck": "cannot write its run store",
    "disk_hung": "has a disk that hangs",
}


def flags_of(replica: StatusReply | NodeStatus) -> dict[str, bool]:
    """Return the flags that a replica reports about itself, and whether each is set."""
    return {
        "abdicated": replica.is_abdicated,
        "repairing": replica.is_repairing,
        "drained": replica.is_drained,
        "full": replica.is_full,
        "disputed": replica.is_disputed,
        "store_stuck": replica.is_store_stuck,
        "disk_hung": replica.is_disk_hung,
        BLOCKED: replica.is_blocked,
        WRONG_KEYS: bool(replica.key_problem),
        NOT_LISTENING: replica.lacks_listener,
        CHECKING_BUILD: rank_of(replica.deploy_check) is DeployRank.CHECKING,
        FAILED_BUILD: rank_of(replica.deploy_check) is DeployRank.FAILED,
    }


class State(StrEnum):
    """The overall state of a group."""

    HEALTHY = "healthy"
    """A start at any replica would run, any could take over, and what is configured works."""
    DEGRADED = "degraded"
    """The group commits, but needs an operator's attention."""
    UNAVAILABLE = "unavailable"
    """As far as the poll shows, the group cannot commit, or nothing runs its workflows."""


class ReasonCode(StrEnum):
    """Why a group is not healthy. The values are in JSON: never rename one."""

    REPLICA_UNREACHABLE = "replica_unreachable"
    REPLICA_BLANK = "replica_blank"
    """The replica's directory is empty: its data was lost, or an init was interrupted."""
    REPLICA_SET_BACK = "replica_set_back"
    """The replica's directory was restored from an older copy, so it must be replaced."""
    REPLICA_MOVED = "replica_moved"
    """The replica answers at its configured address, and not at the one in the member table."""
    REPLICA_NOT_NORMAL = "replica_not_normal"
    REPLICA_REPAIRING = "replica_repairing"
    LOG_DAMAGED = "log_damaged"
    """The replica works, but its next start would rebuild or refuse its log."""
    REPLICA_IN_OTHER_VIEW = "replica_in_other_view"
    """The replica is normal, but in an earlier or later view than the primary."""
    REPLICA_CUT_OFF = "replica_cut_off"
    """Messages between the replica and the primary are lost in at least one direction."""
    REPLICA_UNCONNECTED = "replica_unconnected"
    """The replica follows the primary, but has no connection to another active member."""
    REPLICA_BEHIND = "replica_behind"
    """The replica is catching up, or its disk is stalled."""
    STORES_DIFFER = "stores_differ"
    """The replica has seen run stores differ, and no quorum has confirmed one of them yet."""
    DISK_FULL = "disk_full"
    """The replica's disk is nearly full. A primary in this state refuses starts."""
    DISK_HUNG = "disk_hung"
    """A write to the log has not returned. A primary commits only while a quorum of others can."""
    STORE_STUCK = "store_stuck"
    """The replica's run store cannot be written. A primary in this state delays new work."""
    CLOCK_APART = "clock_apart"
    """The replica's wall clock differs from those of the other members."""
    NO_WORKERS = "no_workers"
    """The primary is a server, and no worker is connected to it."""
    SHARDS_RESERVED = "shards_reserved"
    """Some shards wait until a lost worker returns or its lease has lapsed."""
    SHARDS_UNOWNED = "shards_unowned"
    """Some shards have been moving or free for a lease period, or every worker is leaving."""
    WORKER_LOST = "worker_lost"
    """A worker has stopped answering, and has neither returned nor been replaced."""
    SERVERS_UNREACHED = "servers_unreached"
    """A connected worker or client cannot reach every server, so a failover may cut it off."""
    FLEET_WITHOUT_WORKERS = "fleet_without_workers"
    """A fleet has had work and no worker for a minute."""
    STEPS_WITHOUT_PROCESS = "steps_without_process"
    """Steps of a pool have waited for a minute, and no process can run them."""
    APPLICATIONS_MIXED = "applications_mixed"
    """Workers of one fleet have neither a workflow nor the name of an application in common."""
    STORED_CALLS_STUCK = "stored_calls_stuck"
    """Acknowledged starts or signals keep failing, although workers are connected."""
    ENGINE_BLOCKED = "engine_blocked"
    """The primary replicates, but the event loop that runs its workflows does not answer."""
    REPLICA_BLOCKED = "replica_blocked"
    """A backup replicates and votes, but its event loop does not answer, so it could not lead."""
    KEYS_DIFFER = "keys_differ"
    """The replica lacks a key that the group needs, or would encrypt with one that most lack."""
    SETTINGS_DIFFER = "settings_differ"
    """The replicas disagree on a setting, so a failover would change what the group does."""
    CODE_MISSING = "code_missing"
    """A backup lacks a workflow or a version that open runs or schedules need."""
    DEPLOY_CHECK_RUNNING = "deploy_check_running"
    DEPLOY_CHECK_FAILED = "deploy_check_failed"
    """The build of a replica or a worker cannot continue some open runs or schedules."""
    CERTIFICATE_EXPIRING = "certificate_expiring"
    CERTIFICATE_EXPIRED = "certificate_expired"
    """New connections are refused. Those that are open still work."""
    CERTIFICATE_REJECTED = "certificate_rejected"
    """The files on disk are unusable. The process works with the old ones until it restarts."""
    CERTIFICATE_UNTRUSTED = "certificate_untrusted"
    """A connected worker or client and a server would refuse each other in a new handshake."""
    WEB_CERTIFICATE_EXPIRING = "web_certificate_expiring"
    """The certificate of the web port expires soon or has expired."""
    SCHEDULE_CANNOT_START = "schedule_cannot_start"
    STEP_STALLS_PRIMARY = "step_stalls_primary"
    QUEUE_DEADLOCK = "queue_deadlock"
    """Several primaries have stalled and were deposed while the same steps were running."""
    RESTORE_PAUSED = "restore_paused"
    BACKUP_FAILING = "backup_failing"
    BACKUP_HISTORY_LOST = "backup_history_lost"
    TIME_AHEAD = "time_ahead"
    CLOCK_JUMPED = "clock_jumped"
    """The clock has jumped ahead by more than a day, and the engine does not follow it yet."""
    RUNS_HELD = "runs_held"
    """Some runs cannot continue without an operator. This says nothing about the quorum."""
    NOT_INITIALISED = "not_initialised"
    NO_QUORUM = "no_quorum"
    NO_PRIMARY = "no_primary"
    """A quorum answers, but has not elected a primary."""
    UNDECIDED = "undecided"
    """No replica can read a batch that may have been acknowledged."""
    TWO_PRIMARIES = "two_primaries"
    """An invariant is broken: one view has two primaries."""


NON_VOTING = (
    ReplicaCondition.BLANK,
    ReplicaCondition.LEARNER,
    ReplicaCondition.BARRED,
    ReplicaCondition.STOPPED,
)
"""A replica in one of these conditions answers, but does not count towards a quorum."""


class Reason(msgspec.Struct, frozen=True, omit_defaults=True):
    """One reason why a group is not healthy."""

    code: ReasonCode
    text: str
    replica: str | None = None
    remedy: str = ""
    """Set if the remedy depends on more than the code and the replica. Use `remedy_of`."""


SET_BACK = "set_back"
"""The value of `ReplicaView.trouble` for a replica that was restored from an older copy."""


class ReplicaRole(StrEnum):
    """A replica's current role in its group."""

    PRIMARY = "primary"
    BACKUP = "backup"
    NONE = "none"
    """The replica answers, but is neither the primary nor a working backup."""
    UNKNOWN = "unknown"
    """The replica does not answer."""


class LastKnown(msgspec.Struct, frozen=True, omit_defaults=True):
    """A replica's state when this command or another member last heard from it."""

    age_ms: int | None = None
    view: int | None = None
    durable_op: int | None = None
    commit_op: int | None = None
    version: str | None = None


class ReplicaView(msgspec.Struct, frozen=True, omit_defaults=True):
    """One member of the group. If `status` is None, it did not answer this poll."""

    slot: int
    name: str
    address: str
    incarnation: bytes
    """The identity of the member's directory; empty while there is no member table."""
    role: ReplicaRole
    status: str | None = None
    view: int | None = None
    durable_op: int | None = None
    commit_op: int | None = None
    lag_ops: int | None = None
    """How far its disk is behind the primary's log, as the primary reports. Never negative."""
    lag_bytes: int | None = None
    lag_ms: int | None = None
    rtt_us: int | None = None
    """The time that the status request took, including the connection setup."""
    version: str | None = None
    clock_ms: int | None = None
    """How far its wall clock is ahead of the group's median, as the primary reports."""
    repaired: int = 0
    """The number of damaged batches and superblock copies repaired since it started."""
    repaired_ago_ms: int | None = None
    flags: tuple[str, ...] = ()
    """The flags printed after its status (docs/reference/cli.md), or `has_log`."""
    trouble: str | None = None
    text: str = ""
    """A readable description of the trouble."""
    last_known: LastKnown | None = None
    refused: dict[str, int] = {}
    silence_ms: int | None = None
    quorum_ms: int | None = None
    backoff_ms: int = 0
    readable_level: int | None = None
    """The newest format level that it reads; None unless it has answered as this member."""
    has_expired_certificate: bool = False
    """It is running, but this command has refused its certificate for its dates."""
    certificate_expired_at_s: float | None = None
    """Set if it does not answer, and the last certificate that its peers saw has expired."""
    unconnected: tuple[str, ...] = ()
    """For a backup, the active members to which it has no connection."""
    log_fault: str = ""
    """Why its next start would rebuild or refuse its log."""
    key_id: str = ""
    """The key with which it encrypts as the primary; empty if it would not encrypt."""
    missing_code: tuple[str, ...] = ()
    """The workflow versions that it lacks and that open runs or schedules need."""
    deploy_check: DeployVerdict | None = None
    build: str | None = None
    """The build of its application, or None if that is unknown."""
    mode: str = ""
    """Whether it is an engine or a server, as `mode_of` returns it."""
    is_seen_by_peers: bool = False
    """It does not answer this poll, but follows the primary, or is the primary of a quorum."""
    key_ids: tuple[str, ...] = ()
    """The encryption keys that it has. An older release names none."""
    store: StoreUsage | None = None
    """None unless its engine was asked for that and has answered."""

    @property
    def is_reachable(self) -> bool:
        """Whether it answered."""
        return self.status is not None

    @property
    def is_active(self) -> bool:
        """Whether it is the primary or a backup that follows the primary."""
        return self.role in (ReplicaRole.PRIMARY, ReplicaRole.BACKUP)

    @property
    def keeps_up(self) -> bool:
        """Whether it could be part of the next commit's quorum (AD-9)."""
        return self.is_active and BEHIND not in self.flags

    @property
    def write_obstacle(self) -> str:
        """Why it cannot keep writing, as words that follow its name; empty if it can (AD-11)."""
        return next((text for flag, text in _WRITE_OBSTACLES.items() if flag in self.flags), "")

    @property
    def lead_obstacle(self) -> str:
        """Why its engine could not lead, as words that follow its name; else empty (AD-20)."""
        return next((text for flag, text in _LEAD_OBSTACLES.items() if flag in self.flags), "")

    @property
    def counts_after_loss(self) -> bool:
        """Whether it counts towards a quorum after another member is lost.

        A replica that is repairing its log does not: the lost member may hold the only good copy.
        """
        return self.keeps_up and "repairing" not in self.flags and not self.write_obstacle


class PrimaryInfo(msgspec.Struct, frozen=True):
    """The current primary, or the last known one."""

    replica: str
    slot: int
    view: int
    since_us: int = 0
    """When its view began, or 0 if that is unknown."""
    silent_ms: int | None = None
    """For a former primary, how long ago any member last heard from it."""


class ForeignReplica(msgspec.Struct, frozen=True):
    """A polled address that does not belong to a member. It does not affect the group's state."""

    address: str
    text: str


class Learner(msgspec.Struct, frozen=True):
    """A replica that is joining the group. It does not count towards a quorum yet."""

    slot: int
    name: str
    address: str
    status: str
    lag_ops: int | None = None
    """The number of batches that it lacks, as the primary reports; None without a report."""
    is_awaited: bool = False
    """A command is waiting for it, so the primary adds it as soon as it has caught up."""


class RunCounts(msgspec.Struct, frozen=True):
    """The open runs of a group, as its primary has counted them."""

    open: int
    held: dict[str, int]
    """How many of them are held, by reason."""
    without_code: tuple[str, ...] = ()
    """The workflows of the runs that are held because their version is not loaded."""


class GroupView(msgspec.Struct, frozen=True):
    """The state of a group, derived from one poll."""

    cluster: str
    group_id: bytes
    state: State
    reasons: tuple[Reason, ...]
    epoch: int
    quorum: int
    """The number of members that form a quorum."""
    answering: int
    spare: int
    """How many more members can be lost before commits stop; 0 if they have stopped."""
    primary: PrimaryInfo | None
    last_primary: PrimaryInfo | None
    """Set only if there is no primary."""
    confirmed_op: int | None
    """The last op that a quorum has acknowledged to the primary in its current view."""
    commit_op: int | None
    """The commit position. Without a primary, it is a lower bound."""
    seen_at_us: int
    seen_through: str
    """The replica that supplied the member table."""
    replicas: tuple[ReplicaView, ...]
    foreign_replicas: tuple[ForeignReplica, ...]
    joining_replicas: tuple[Learner, ...] = ()
    planned: tuple[str, ...] = ()
    """Before the group exists, the replicas' addresses from the application's configuration."""
    format_level: int = INITIAL_LEVEL
    """The format level that the group has committed (K-4)."""
    runs: RunCounts | None = None
    """None unless the primary was asked for them and has answered."""
    workers: WorkerReport | None = None
    """None unless the primary was asked for them and is a server."""
    pools: dict[str, PoolUsage] = {}
    """Empty unless the primary was asked for them."""

    @property
    def is_initialised(self) -> bool:
        """Whether any replica that answered belongs to a group."""
        return self.epoch > 0

    def named(self, name: str) -> ReplicaView | None:
        """Return the member with this name, or None."""
        return next((replica for replica in self.replicas if replica.name == name), None)
