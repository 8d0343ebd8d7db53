"""The state of one replica and what must always be true of it.

Handlers of the sub-protocols change this one Struct and nothing else; `check` states the
invariants. It runs with every full look, and in the simulator after every input.
"""

from __future__ import annotations

from enum import Enum
from typing import Any

import msgspec

from fusee.base.format_levels import NEWEST_LEVEL
from fusee.base.ids import BatchHash, Epoch, OpNumber, View
from fusee.base.limits import STOP_STEPS_BYTES, WINDOW_BATCHES_MAX
from fusee.log.batch import Batch
from fusee.log.superblock import BatchId, Checkpoint, Member, Remembered, Unknown
from fusee.vr.announcements import Announcement, limit_right_to_act
from fusee.vr.backoff import Backoff
from fusee.vr.checkpoints import Checkpoints
from fusee.vr.choice import Opinion, Undecided
from fusee.vr.clocks import UNBOUNDED, TimeBounds
from fusee.vr.learning import Wish
from fusee.vr.messages import NOTHING, DoViewChange
from fusee.vr.quorum import quorum_size
from fusee.vr.table import Table
from fusee.vr.tail import LogTail

MS = 1_000_000


class ReplicaStatus(Enum):
    """What a replica may do; see docs/internals/replication.md for the statuses of a group."""

    RECOVERING = "recovering"
    """The log is read, but the view it may lead is not on disk yet."""
    NORMAL = "normal"
    VIEW_CHANGE = "view_change"
    BARRED = "barred"
    """Its directory is behind what its member has said: it is silent, and about to end (L-5)."""


class Timing(msgspec.Struct, frozen=True):
    """How long a replica waits for others; docs/internals/replication.md explains the defaults."""

    heartbeat_ns: int = 10 * MS
    """The shortest time between heartbeats and between repeated messages of a view change."""
    silence_ns: int = 1000 * MS
    """A backup that hears nothing for so long would leave the view."""
    quorum_ns: int = 2000 * MS // 3
    """A primary that hears no quorum for so long stops acting; shorter than the silence (SD-1)."""
    retry_ns: int = 20 * MS
    """What was asked for is asked for again, of another member."""
    silence_max_ns: int = 60_000 * MS
    """Back-off lengthens the silence timeout up to this (N-14)."""
    backoff_decay_ns: int = 300_000 * MS
    """The time constant of the back-off's decay: it halves in 3.5 minutes."""


class Limits(msgspec.Struct, frozen=True):
    """Bounds of the undecided window."""

    window_batches: int = WINDOW_BATCHES_MAX
    """The primary is at most so far ahead of what is decided (N-7)."""
    lag_batches: int = 256
    """The primary is at most so far ahead of its own disk (N-8)."""
    kept_batches: int = 1024
    """So many decided batches stay in memory for members that are late, ..."""
    kept_bytes: int = STOP_STEPS_BYTES
    """... unless they are larger than that."""


class Staged(msgspec.Struct, frozen=True):
    """Decided batches that lie beside the log: those behind `base`, up to `head`."""

    base: BatchId
    head: BatchId


class InstallJob(msgspec.Struct):
    """The log that a view begins with, on its way to this replica."""

    view: int
    start: BatchId
    commit: BatchId
    base: BatchId
    """Up to here the own log is that log, and durable."""
    links: list[BatchId]
    """The ops above `base`; of a log that is far ahead, those above `commit`."""
    bodies: dict[BatchId, Batch]
    """Those of `links` that the own log does not hold, as far as they have come."""
    is_far: bool = False
    """What is decided above `base` is staged first."""
    checkpoint: Checkpoint | None = None
    """It is `base`, and its store is built: the log begins there (C-6)."""
    is_submitted: bool = False
    is_installed: bool = False
    """The own log is this one; what is missing is only that the superblock says so."""

    @property
    def is_under_way(self) -> bool:
        """Whether a bracket may become durable at any time."""
        return self.is_submitted and not self.is_installed


class ReplicaState(msgspec.Struct):
    """One replica. `durable` maps a slot to the op its member holds durably in this view."""

    group_id: bytes
    slot: int
    member_count: int
    epoch: Epoch
    view: View
    log_view: View
    status: ReplicaStatus
    head_op: OpNumber
    head_hash: BatchHash
    head_ts_us: int
    commit_op: OpNumber
    durable: dict[int, OpNumber]
    quorum: int = 0
    is_steady: bool = False
    """The normal case may take the short path. Clear it when you make other work pending (N-16)."""

    # A group of more than one. Promises: what is on disk, and what is on its way there.
    saved_view: int = 0
    saved_log_view: int = 0
    is_saving: bool = False
    has_more_to_save: bool = False
    """Beside the views something has changed that the next update is not to wait for."""
    vouch: BatchId = NOTHING
    """Where the log of `log_view` began."""
    unknown: Unknown | None = None
    unknown_op_max: int = 0

    # Who the members are.
    incarnation: bytes = b""
    """Of the own directory: the slot is that of the member which has it (M-10)."""
    table: Table = Table()
    was_member: bool = True
    """Who has no vote and was a member once has been replaced; else it is a learner."""
    ending: Table | None = None
    """What the last batch of the epoch brings, once it is in the own log, decided or not."""
    wish: Wish | None = None
    """The table that this primary was asked for, and how far its learners are."""
    guests: tuple[Member, ...] = ()
    """Who hears what members hear, and has no say: learners, and the members of the last epoch
    until this one has begun here."""

    readable_level: int = NEWEST_LEVEL
    """The newest format level that this process reads. The group's is in `table` (K-4)."""
    announced: dict[bytes, Announcement] = {}
    """What the other members have announced to this process, by incarnation."""
    connected: set[int] = set()
    """The slots to which there is a connection."""

    # What members are known to have said (RM-1).
    boot: int = 0
    """Which start of the own directory this is."""
    lives: tuple[bytes, ...] = ()
    """What was drawn for its last starts, this one last."""
    remembered: dict[bytes, Remembered] = {}
    """By incarnation, without what was acknowledged in the view that goes on."""
    acked: tuple[int, ...] = ()
    """On a backup: that, by slot, as the primary tells it."""
    strangers: set[int] = set()
    """Who is connected anew and has not introduced itself yet (RM-2)."""
    fault: str = ""
    """Why this replica is barred."""
    faults: dict[bytes, str] = {}
    """Who has said that it does not speak for its member any more, and why."""

    # The log.
    tail: LogTail = msgspec.field(default_factory=LogTail)
    log_gen: int = 0
    """Changes whenever the log is replaced, so that late completions are recognised (S-4)."""
    writing: BatchId | None = None
    unwritten_op: int = 0
    """First op that no write was submitted for; entries above it are in memory only."""
    early: dict[int, Batch] = {}
    """Batches that came before the one they follow."""
    rewriting: set[int] = set()
    lost: dict[int, bytes] = {}
    """Op -> hash of batches that have rotted since the log was opened; others have them (H-5)."""
    repaired: int = 0
    """So many damaged batches and copies of the superblock are whole again in this life."""

    checkpoints: Checkpoints = msgspec.field(default_factory=Checkpoints)

    # The view change. All of it belongs to exactly one view (VOL-1).
    leaving: dict[int, int] = {}
    """When members last asked to leave the current view."""
    suspect_until_ns: int = 0
    """Until then this member would leave the view though its primary is heard."""
    changes: dict[int, DoViewChange] = {}
    undecided: Undecided | None = None
    """Where the log of a view was open that this replica was to lead; None once one begins."""
    opinions: dict[int, Opinion] = {}
    """What members had said of that batch."""
    given_up: Undecided | None = None
    """What an operator has given up, until a view begins, here or elsewhere (V-14)."""
    heard_log_view: int = 0
    """The newest one that a report of this epoch has named."""
    job: InstallJob | None = None
    staged: Staged | None = None
    """What is staged stays so over views: it is decided (I-6)."""
    is_staging: bool = False
    view_since_ns: int = 0
    views_failed: int = 0
    """Views in a row that this member left before they had begun here."""
    reported_view: int = 0
    """View for which this log was reported at least once."""

    # Who was heard when.
    heard_ns: dict[int, int] = {}
    quorum_until_ns: int = 0
    """The primary may act until then: a quorum had heard it (SD-1)."""
    overslept_ns: int = 0
    """By so much this primary has woken late since a quorum was heard."""
    echo_ns: int = 0
    """`sent_ns` of the newest heartbeat that this backup heard."""
    echo_us: int = 0
    """What its wall clock said then."""
    told_op: int = -1
    """So much is committed, by the heartbeats heard since this process began; -1 before the first.
    A backup that has just come back may hold far less. For operators: nothing is decided by it."""
    has_lost_right: bool = False
    """At its last tick this primary had no right to act. It may still order batches."""
    is_abdicated: bool = False
    beat_ns: int = 0
    """When this replica last spoke on its own account. Heartbeats for reads do not count: at its
    own a primary also asks for repairs and judges the silence, however many reads there are."""
    announced_op: int = -1
    """The commit position in this primary's last heartbeat; -1 if a member may have missed it."""
    may_ask_ns: int = 0
    """Nothing is asked of others before that."""
    asked_count: int = 0
    answered: dict[int, dict[object, tuple[int, int]]] = {}
    """The last large answers to each member: until when they may be on their way (H-6), and how
    many times slower than usual that takes its link to be."""
    reads: list[Any] = []
    """`fusee.vr.reads.Read`s that wait for a quorum, the oldest first."""
    barrier_op: int = 0
    """Reads and refusals wait until so much is decided (8.6)."""

    timing: Timing = Timing()
    limits: Limits = Limits()

    # How long members wait for each other.
    silence_ns: int = 0
    """The configured silence timeout, lengthened by lag (N-13) but not by back-off."""
    quorum_ns: int = 0
    """How long a quorum's answer gives the primary the right to act (N-15)."""
    backoff: Backoff = msgspec.field(default_factory=Backoff)
    lag_ns: int = 0
    """How late this member's loop wakes, but for a dozen times a minute."""
    lags_ns: dict[int, int] = {}
    """The same of the others, as the primary hears it."""

    is_full: bool = False
    """The own disk has no room for new work."""
    is_store_stuck: bool = False
    """New work would wait for the own run store, which gets nowhere."""
    roomy: set[int] = set()
    """Others who could lead at once, by their last word to this primary (GN-10)."""

    # What time it is (TM-2). A clock is what it said at time 0 of the own monotonic clock.
    clock_us: int | None = None
    """The own wall clock; None before the driver looked."""
    clocks_us: dict[int, int] = {}
    """Those of others, as they have told this primary in this view."""
    time_bounds: TimeBounds = UNBOUNDED
    """What the others' clocks make of the time."""

    def __post_init__(self) -> None:
        """Derive the quorum once: it is read on every commit."""
        self.quorum = quorum_size(self.member_count)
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
        """Whether the log is durably that of the view, and the view goes on."""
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
        """Whom this replica speaks to: the other members, and guests."""
        slots = self.others
        for guest in self.guests:
            slots.append(guest.slot)
        return slots

    @property
    def has_vote(self) -> bool:
        """Whether this replica is a member of the epoch (M-4, M-8)."""
        return self.slot < self.member_count

    @property
    def durable_op(self) -> OpNumber:
        """The op up to which this replica's own disk holds everything."""
        return self.durable[self.slot]

    @property
    def whole_op(self) -> int:
        """The op up to which all is decided, and durable here: so far the store may be (C-2)."""
        return min(self.commit_op, self.durable[self.slot])

    @property
    def commit(self) -> BatchId:
        """Identity of the last batch known to be decided."""
        return self.tail.id_at(self.commit_op)

    def take_head(self) -> None:
        """Let the head be that of the tail, after entries were added or replaced."""
        head = self.tail.head
        self.head_op, self.head_hash = OpNumber(head.op), BatchHash(head.hash)
        last = self.tail.get(head.op)
        if last is not None and last.batch is not None:
            self.head_ts_us = max(self.head_ts_us, last.batch.ts_us)

    def check(self) -> None:
        """Assert what is believed about this state; a wrong belief must stop the replica."""
        assert self.log_view <= self.view, "a log cannot be of a view not yet entered"
        assert self.durable[self.slot] <= self.head_op, "durable beyond what was appended"
        assert self.commit_op <= self.head_op, "committed beyond what was appended"
        if self.status is ReplicaStatus.NORMAL:
            assert self.log_view == self.view, "normal operation on a log of another view (G-4)"
        if self.member_count > 1:
            self._check_group()

    def _check_group(self) -> None:
        assert self.saved_view <= self.view, "the disk has promised a view not yet entered"
        assert self.tail.head_op == self.head_op, "the tail is not the log's"
        if self.status is ReplicaStatus.NORMAL:
            assert self.saved_log_view == self.view, "normal before the log view is durable (G-4)"
            assert self.job is None, "normal while a log is being installed"
