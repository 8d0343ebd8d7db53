"""The state of one replica, and its invariants.

The sub-protocols change `ReplicaState` and nothing else. `check` asserts the invariants. It runs in
every `Replica.full_check`, and in the simulator after every input.
"""

from typing import Any

import msgspec

from fusee.base.format_levels import NEWEST_LEVEL
from fusee.base.ids import BatchHash, OpNumber
from fusee.base.limits import STOP_STEPS_BYTES, WINDOW_BATCHES_MAX
from fusee.base.replica_settings import ReplicaSettings
from fusee.log.batch import Batch
from fusee.log.superblock import BatchId, Checkpoint, Member, MemberWatermark, UncertainOps
from fusee.vr.announcements import Announcement, limit_right_to_act
from fusee.vr.backoff import Backoff
from fusee.vr.checkpoint.quorum_checkpoints import CheckpointState
from fusee.vr.clocks import UNBOUNDED, TimeBounds
from fusee.vr.local import LocalState
from fusee.vr.local import ReplicaStatus as ReplicaStatus  # noqa: PLC0414
from fusee.vr.log_selection import ReportedState, UndecidedBatch
from fusee.vr.messages import NOTHING, DoViewChange, Hang
from fusee.vr.reconfig.learners import PendingTable
from fusee.vr.reconfig.members import MemberTable
from fusee.vr.repetition import Repetition
from fusee.vr.tail import LogTail

MS = 1_000_000


class ProtocolTiming(msgspec.Struct, frozen=True):
    """The protocol's timeouts. docs/internals/replication.md explains the defaults."""

    heartbeat_ns: int = 10 * MS
    """The shortest time between heartbeats and between repeated messages of a view change."""
    silence_ns: int = 1000 * MS
    """A backup that hears nothing from its primary for this long asks to leave the view."""
    quorum_ns: int = 2000 * MS // 3
    """A primary without a quorum for this long stops acting. Shorter than `silence_ns` (SD-1)."""
    retry_ns: int = 20 * MS
    """After this long, an unanswered request is first repeated, to another member (PG-2)."""
    silence_max_ns: int = 60_000 * MS
    """Back-off lengthens the silence timeout up to this (N-14)."""
    backoff_decay_ns: int = 300_000 * MS
    """The time constant of the back-off's decay: it halves in 3.5 minutes."""
    hang_ns: int = 0
    """The setting `hang_timeout`, or 0 if the user has not set it (PG-6)."""


class Limits(msgspec.Struct, frozen=True):
    """Limits on the number of uncommitted, unwritten and cached batches."""

    window_batches: int = WINDOW_BATCHES_MAX
    """The most batches by which the primary's head may lead its commit position (N-7)."""
    lag_batches: int = 256
    """The most batches by which the primary's head may lead its own disk (N-8)."""
    kept_batches: int = 1024
    """How many committed batches stay in memory for lagging members."""
    kept_bytes: int = STOP_STEPS_BYTES
    """Committed batches are dropped sooner if the tail exceeds this size."""


class StagedRange(msgspec.Struct, frozen=True):
    """The range of committed batches in the open bracket: after `base`, up to `head`."""

    base: BatchId
    head: BatchId


class InstallJob(msgspec.Struct):
    """The progress of installing a new view's log on this replica."""

    view: int
    start: BatchId
    commit: BatchId
    base: BatchId
    """Up to this batch, the local log is durable and identical to the new one."""
    links: list[BatchId]
    """The batches above `base`, or above `commit` if `is_far` is set."""
    bodies: dict[BatchId, Batch]
    """The batches of `links` that have been fetched because the local log lacks them."""
    is_far: bool = False
    """Whether the committed batches above `base` must be staged first."""
    checkpoint: Checkpoint | None = None
    """A downloaded checkpoint at `base`, where the new log starts (C-6)."""
    is_submitted: bool = False
    is_installed: bool = False
    """Whether the new log is current. Only the log view remains to be saved."""

    @property
    def is_under_way(self) -> bool:
        """Whether a bracket may become durable at any time."""
        return self.is_submitted and not self.is_installed


class ReplicaState(LocalState, msgspec.Struct):
    """The protocol state of one replica. `LocalState` has the fields that a group of one needs."""

    is_steady: bool = False
    """Whether inputs may take the short path. Clear it when you make other work pending (N-16)."""

    # The state of the superblock.
    saved_view: int = 0
    saved_log_view: int = 0
    is_saving: bool = False
    has_more_to_save: bool = False
    """Whether something other than the views has changed and needs another superblock update."""
    vouch: BatchId = NOTHING
    """The head of the log with which `log_view` began."""
    unknown: UncertainOps | None = None
    unknown_op_max: int = 0

    # Membership.
    incarnation: bytes = b""
    """The ID of this replica's directory, which determines its slot in the table (M-10)."""
    table: MemberTable = MemberTable()
    was_member: bool = True
    """For a replica without a vote: True if it was replaced, False if it is a learner."""
    ending: MemberTable | None = None
    """The next member table, once the batch that ends the epoch is in the log, committed or not."""
    pending_table: PendingTable | None = None
    """The reconfiguration requested from this primary, with the progress of its learners."""
    non_voters: tuple[Member, ...] = ()
    """Peers that get the same messages as members but have no vote: learners, and replaced members
    until the first view of this epoch has begun here.
    """

    readable_level: int = NEWEST_LEVEL
    """The newest format level that this process reads. The group's is in `table` (K-4)."""
    settings: ReplicaSettings | None = None
    """The configuration that this process announces. The protocol does not read it."""
    announced: dict[bytes, Announcement] = {}
    """What the other members have announced to this process, by incarnation."""
    connected: set[int] = set()
    """The slots to which there is a connection."""

    # Members remember each other's past, to notice a directory restored from an old copy (RM-1).
    boot: int = 0
    """How many times this directory has been started."""
    lives: tuple[bytes, ...] = ()
    """The random IDs of its most recent starts, ending with the current one."""
    remembered: dict[bytes, MemberWatermark] = {}
    """What is known of each peer, by incarnation. Acks of the current view are added on demand."""
    acked: tuple[int, ...] = ()
    """On a backup, each member's ack in the current view, by slot, from the last heartbeat."""
    strangers: set[int] = set()
    """Peers that have connected but have not sent an Introduction yet (RM-2)."""
    fault: str = ""
    """Why this replica is barred."""
    faults: dict[bytes, str] = {}
    """The reasons that barred peers have reported, by incarnation."""

    # The log.
    tail: LogTail = msgspec.field(default_factory=LogTail)
    log_gen: int = 0
    """Changes whenever the log is replaced, so that late completions are recognised (S-4)."""
    writing: BatchId | None = None
    unwritten_op: int = 0
    """The first op for which no write has been submitted. Later entries are in memory only."""
    early: dict[int, Batch] = {}
    """Batches that arrived before their predecessors, by op."""
    rewriting: set[int] = set()
    lost: dict[int, bytes] = {}
    """Hashes, by op, of batches that became unreadable since the log was opened (H-5)."""
    repaired: int = 0
    """How many damaged batches and superblock copies this process has repaired."""
    is_log_unconfirmed: bool = False
    """Whether a trial open has yet to check the log after a repair. Only the status reads it."""
    log_fault: str = ""
    """Why the next open would rebuild or refuse the log (H-13). Only the status reads it."""

    checkpoints: CheckpointState = msgspec.field(default_factory=CheckpointState)

    # The view change. Votes and reports are valid for one view only (VOL-1).
    leaving: dict[int, int] = {}
    """When members last asked to leave the current view."""
    suspect_until_ns: int = 0
    """Until this time the replica asks to leave the view, even if its primary is responsive."""
    changes: dict[int, DoViewChange] = {}
    undecided: UndecidedBatch | None = None
    """The batch that blocked log selection in a view that this replica was to lead, if any."""
    opinions: dict[int, ReportedState] = {}
    """The state of that batch on each member."""
    given_up: UndecidedBatch | None = None
    """The batch that an operator has abandoned.

    Cleared when a view begins on any replica (V-14).
    """
    newest_reported_log_view: int = 0
    """The newest log view in any report of this epoch."""
    job: InstallJob | None = None
    staged: StagedRange | None = None
    """The staged range. It is committed, so it stays valid across views (I-6)."""
    is_staging: bool = False
    view_since_ns: int = 0
    views_failed: int = 0
    """How many consecutive views this replica left before they had begun here."""
    reported_view: int = 0
    """The last view for which this replica has sent a DoViewChange."""

    # Heartbeats and timers.
    heard_ns: dict[int, int] = {}
    quorum_until_ns: int = 0
    """When the primary's right to act expires, based on the last reply of a quorum (SD-1)."""
    tick_delay_ns: int = 0
    """The total delay of this primary's ticks since a quorum last replied."""
    echo_ns: int = 0
    """`sent_ns` of the newest heartbeat that this backup received."""
    echo_us: int = 0
    """The backup's wall clock at that moment."""
    told_op: int = -1
    """The highest commit position in any heartbeat since this process started, or -1 before the
    first. A backup that has just restarted may hold far less. It is used only for status output.
    """
    has_lost_right: bool = False
    """Whether the right to act had expired at the last tick.

    The primary may still propose batches.
    """
    is_abdicated: bool = False
    beat_ns: int = 0
    """When the periodic work last ran.

    Heartbeats for reads do not update it, so that a busy primary still requests repairs and adjusts
    the silence timeout.
    """
    announced_op: int = -1
    """The commit position in this primary's last heartbeat; -1 if a member may have missed it."""
    asking: Repetition = msgspec.field(default_factory=Repetition)
    """The requests for batches."""
    reporting: Repetition = msgspec.field(default_factory=Repetition)
    """The messages that a view change repeats."""
    asked_count: int = 0
    answered: dict[int, dict[object, tuple[int, int]]] = {}
    """Recent replies to each peer: until when each may be in transit, and the factor by which
    the link is assumed to be slower than 1 MB/s (H-6).
    """
    reads: list[Any] = []
    """`fusee.vr.reads.PendingRead`s that wait for a quorum, the oldest first."""
    barrier_op: int = 0
    """The head that this primary inherited. Reads and refusals wait until it is committed."""

    timing: ProtocolTiming = ProtocolTiming()
    limits: Limits = Limits()

    # Adaptive timeouts, and readiness to lead.
    silence_ns: int = 0
    """The configured silence timeout, lengthened by lag (N-13) but not by back-off."""
    quorum_ns: int = 0
    """How long a quorum's answer gives the primary the right to act (N-15)."""
    backoff: Backoff = msgspec.field(default_factory=Backoff)
    lag_ns: int = 0
    """The worst wake-up delay of this replica's loop, ignoring a dozen outliers per minute."""
    lags_ns: dict[int, int] = {}
    """On the primary, the same value for each backup."""

    is_full: bool = False
    """Whether the local disk has no room for new work."""
    is_store_stuck: bool = False
    """Whether the local run store is far behind and makes no progress, so new work would wait."""
    is_disk_hung: bool = False
    """Whether a write to the local log has not returned for seconds."""
    ready_to_lead: set[int] = set()
    """The backups whose last ack said that they could lead at once (GN-10)."""
    is_unfit: bool = False
    """Whether the local engine could not run the workflows. The replica still votes (GN-20)."""
    unfit: set[int] = set()
    """The backups whose last reply to a heartbeat said so."""
    is_drained: bool = False
    """Whether this replica is about to be stopped, so that it hands over if elected (GN-8)."""
    drained: set[int] = set()
    """The backups whose last reply to a heartbeat said that they are drained."""
    missing_code_count: int = 0
    """How many workflow versions the local engine lacks that runs or schedules need (GN-23)."""
    missing_code_counts: dict[int, int] = {}
    """The number that each backup gave in its last reply to a heartbeat."""
    deploy_rank: int = 0
    """The local engine's `DeployRank`: 0 unless its deploy check is under way or has failed."""
    deploy_ranks: dict[int, int] = {}
    """The ranks in this view: on the primary those of the backups, on a backup the primary's."""
    is_leading: bool = False
    """Whether the node has told its engine to lead."""
    told_head_op: int = 0
    is_primary_idle: bool = False
    """On a backup, these two are the `head_op` and `is_idle` of the last heartbeat."""
    reach: int = 0
    """See `PrepareOk.reach`."""
    reaches: dict[int, int] = {}
    """The value that each backup gave in its last reply to a heartbeat."""
    hang: Hang | None = None
    """The last hang that has made a primary hand over."""
    hang_until_ns: int = 0
    """When its back-off ends (PG-7)."""

    # Group time (TM-2). Each clock is stored as its value at time 0 of the local monotonic clock.
    clock_us: int | None = None
    """The local wall clock, or None until the driver has read it."""
    clocks_us: dict[int, int] = {}
    """The wall clocks that other members have reported to this primary in this view."""
    time_bounds: TimeBounds = UNBOUNDED
    """The bounds that those clocks put on group time."""

    def __post_init__(self) -> None:
        super().__post_init__()
        self.silence_ns = self.silence_ns or self.timing.silence_ns
        limit_right_to_act(self)

    @property
    def primary(self) -> int:
        """Slot of the member that leads the current view."""
        return self.view % self.member_count

    @property
    def is_primary(self) -> bool:
        """Whether this replica is the one that leads the current view, once it is normal."""
        return self.slot == self.view % self.member_count

    @property
    def is_normal(self) -> bool:
        """Whether the status is normal: the view has begun here and its log is installed."""
        return self.status is ReplicaStatus.NORMAL

    @property
    def others(self) -> list[int]:
        """Slots of the other members."""
        slots = list(range(self.member_count))
        if self.slot < self.member_count:
            del slots[self.slot]
        return slots

    @property
    def listeners(self) -> list[int]:
        """Slots of all recipients of broadcasts: the other members and the non-voters."""
        slots = self.others
        for non_voter in self.non_voters:
            slots.append(non_voter.slot)
        return slots

    @property
    def has_vote(self) -> bool:
        """Whether this replica is a member of the epoch. A non-voter is not (M-4, M-8)."""
        return self.slot < self.member_count

    @property
    def whole_op(self) -> int:
        """The last op that is both committed and durable here.

        The store may apply up to it (C-2).
        """
        return min(self.commit_op, self.durable[self.slot])

    @property
    def commit(self) -> BatchId:
        """Identity of the last batch known to be committed."""
        return self.tail.id_at(self.commit_op)

    def sync_head_from_tail(self) -> None:
        """Copy the head from the tail, after entries were added or replaced."""
        head = self.tail.head
        self.head_op, self.head_hash = OpNumber(head.op), BatchHash(head.hash)
        last = self.tail.get(head.op)
        if last is not None and last.batch is not None:
            self.head_ts_us = max(self.head_ts_us, last.batch.ts_us)

    def check(self) -> None:
        """Assert the invariants, also those of a larger group."""
        super().check()
        if self.member_count > 1:
            self._check_group()

    def _check_group(self) -> None:
        assert self.saved_view <= self.view, "the saved view is ahead of the current view"
        assert self.tail.head_op == self.head_op, "the tail's head differs from the log's head"
        if self.status is ReplicaStatus.NORMAL:
            assert self.saved_log_view == self.view, "normal before the log view is durable (G-4)"
            assert self.job is None, "normal while a log is being installed"
