"""What a replica tells operators about itself and its group.

Numbers and short words only, so that every surface (the command line, JSON, metrics) shows the
same. Ages are milliseconds before `at_us`; None is "never".
"""

from __future__ import annotations

from enum import StrEnum

import msgspec

from fusee.base.format_levels import INITIAL_LEVEL


class Condition(StrEnum):
    """What a replica does now."""

    RECOVERING = "recovering"
    """Its log is being read."""
    NORMAL = "normal"
    VIEW_CHANGE = "view_change"
    SYNCING = "syncing"
    """It is far behind and takes over the log of the others."""
    LEARNER = "learner"
    """It takes the log of a group that is to decide whether it is a member."""
    BARRED = "barred"
    """Another directory has taken its slot, or the others know that it was set back (L-5)."""
    STOPPED = "stopped"


class Cause(StrEnum):
    """Why a view ended, as far as this replica knows."""

    STARTED = "started"
    """This replica came back."""
    SILENCE = "silence"
    """Nothing was heard of the primary for too long."""
    CONNECTION_LOST = "connection_lost"
    NO_QUORUM = "no_quorum"
    """This replica led, and too few others answered."""
    HANDOVER = "handover"
    """This replica led, and let another one lead."""
    OPERATOR = "operator"
    """Somebody had this replica ask to leave the view."""
    DECISION = "decision"
    """An operator gave up a batch that nobody could decide about."""
    OTHERS = "others"
    """Other replicas went on to a later view."""


class PeerStatus(msgspec.Struct, frozen=True):
    """Another replica, as this one sees it."""

    slot: int
    is_connected: bool
    heard_ms: float | None
    """How long ago it said something."""
    acked_op: int | None
    """How far its disk holds the log of this view. Only the primary is told."""
    lag: int | None
    """How many batches that is behind the primary's head."""
    lag_bytes: int | None = None
    """How many bytes those are; None also where they are no longer in memory."""
    lag_ms: float | None = None
    """Age of the oldest of them; 0 where there is none."""
    fault: str = ""
    """Why it does not speak for its member any more, in its own words (L-5)."""
    clock_ms: float | None = None
    """How far its wall clock is ahead of the middle one of the group. Only the primary is told."""
    echo_ms: float | None = None
    """Age of the newest heartbeat that it has answered. Only the primary knows."""
    name: str = ""

    def has_acked(self, head_op: int) -> bool:
        """Whether it has said in this view how far its disk is; else its lag is the whole log."""
        return bool(self.acked_op) or head_op == 0


class NodeStatus(msgspec.Struct, frozen=True):
    """One replica at one moment."""

    slot: int
    at_us: int
    """Wall clock, microseconds since 1970."""
    epoch: int
    view: int
    log_view: int
    view_since_us: int
    """When the last view began that this replica was normal in; 0 for none."""
    condition: Condition
    is_leading: bool
    """It leads, and everything that it inherited is committed."""
    is_abdicated: bool
    """It is the primary and has no quorum: nothing is ordered, nothing new begins."""
    is_repairing: bool
    """Damaged batches of its log are being replaced."""
    primary: int
    """Slot of the replica that leads the view, or would lead it."""
    head_op: int
    durable_op: int
    commit_op: int
    silence_ms: float
    """A backup that hears nothing for so long suspects its primary."""
    quorum_ms: float
    """A primary that hears no quorum for so long stops acting."""
    loop_lag_ms: float
    """How late the node's thread wakes at most, but for a dozen times a minute."""
    peers: tuple[PeerStatus, ...]
    stopped: str = ""
    """Why it has stopped for good."""
    primary_heard_ms: float | None = None
    """How long ago a backup heard that its view goes on; None before the first time."""
    told_op: int | None = None
    """How far the group has committed, by the word of its primaries; `commit_op` is how much of
    that this replica holds. None while no heartbeat was heard since this process began."""
    clock_ms: float | None = None
    """How far the own wall clock is ahead of the middle one; None where this is no primary."""
    is_full: bool = False
    """Its disk has no room for new work."""
    repaired: int = 0
    """So many damaged batches and copies of the superblock are whole again in this life."""
    repaired_at_us: int = 0
    """When the last of them was seen to be, by the wall clock."""
    is_disputed: bool = False
    """It has seen run stores differ at a mark, and no quorum has agreed since (C-18)."""
    is_drained: bool = False
    """An operator has said that it is about to be stopped."""
    is_store_stuck: bool = False
    """Its run store is far behind and gets nowhere (RS-24)."""
    refused: dict[str, int] = {}
    """Connections that were refused, by it or to it, since it was started; by reason."""
    member_count: int = 1
    views_begun: dict[Cause, int] = {}
    """Since it was started, by why the view before had ended."""
    learners: tuple[PeerStatus, ...] = ()
    """Of a primary: who is to be a member, by the slot that it is to have."""
    is_undecided: bool = False
    """The view that it is to lead waits for a batch that nobody can read."""
    backoff_ms: float = 0.0
    """The silence timeout that back-off has set, or 0 (N-14). `silence_ms` includes it."""
    format_level: int = INITIAL_LEVEL
    """The format level that the group has committed, as far as this replica knows (K-4)."""


class ViewChange(msgspec.Struct, frozen=True):
    """A view that began on this replica."""

    at_us: int
    """When it began here, by the wall clock."""
    view: int
    primary: int
    cause: Cause
    took_ms: float
    """From leaving the view before until this one began here."""
    views_failed: int
    """So many views in between never began here."""
    by: str = ""
    """Which operator had asked this replica for it."""
