"""The status that a replica reports to operators about itself and its group.

It holds only numbers and short words, so that the command line, JSON output and metrics all show
the same values. Ages are in milliseconds before `at_us`, and None means "never".
"""

from enum import StrEnum

import msgspec

from fusee.base.deploy_verdict import DeployVerdict
from fusee.base.format_levels import INITIAL_LEVEL


class Condition(StrEnum):
    """The state of a replica, as shown to operators."""

    RECOVERING = "recovering"
    """Its log is being read."""
    NORMAL = "normal"
    VIEW_CHANGE = "view_change"
    SYNCING = "syncing"
    """It is far behind and is copying the log from its peers."""
    LEARNER = "learner"
    """It is copying the log in order to become a member."""
    BARRED = "barred"
    """Another directory has taken its slot, or its own directory was rolled back (L-5)."""
    STOPPED = "stopped"


class Cause(StrEnum):
    """Why a view ended, as far as this replica knows."""

    STARTED = "started"
    """This replica started or restarted."""
    SILENCE = "silence"
    """The primary was silent for too long."""
    CONNECTION_LOST = "connection_lost"
    NO_QUORUM = "no_quorum"
    """This replica was the primary, and too few backups replied."""
    HANDOVER = "handover"
    """This replica was the primary, and handed over to another."""
    OPERATOR = "operator"
    """An operator made this replica ask to leave the view, or ended the epoch."""
    DECISION = "decision"
    """An operator abandoned a batch that blocked the view change."""
    OTHERS = "others"
    """Other replicas moved to a later view."""


class PeerStatus(msgspec.Struct, frozen=True):
    """Another replica, as this one sees it."""

    slot: int
    is_connected: bool
    heard_ms: float | None
    """The time since its last message."""
    acked_op: int | None
    """Its durable op in this view. Only the primary knows it."""
    lag: int | None
    """How many batches that is behind the primary's head."""
    lag_bytes: int | None = None
    """The size of those batches. None also if they are no longer in memory."""
    lag_ms: float | None = None
    """The age of the oldest of those batches, or 0 if there is none."""
    fault: str = ""
    """The reason that it reported for being barred (L-5)."""
    clock_ms: float | None = None
    """How far its wall clock is ahead of the group's median. Only the primary knows it."""
    echo_ms: float | None = None
    """Age of the newest heartbeat that it has answered. Only the primary knows."""
    name: str = ""
    has_room: bool = False
    """Its last ack in this view said that it can keep writing. Only the primary knows."""
    certificate_end_s: float | None = None
    """The Unix time at which the last chain of certificates that it presented expires."""

    def has_acked(self, head_op: int) -> bool:
        """Return whether it has sent an ack in this view. If not, `lag` is the whole log."""
        return bool(self.acked_op) or head_op == 0


class NodeStatus(msgspec.Struct, frozen=True):
    """A snapshot of one replica's status."""

    slot: int
    at_us: int
    """Wall clock, microseconds since 1970."""
    epoch: int
    view: int
    log_view: int
    view_since_us: int
    """When this replica last began a view in status normal, or 0 if it never has."""
    condition: Condition
    is_leading: bool
    """Whether it is the primary and every batch that it inherited is committed."""
    is_abdicated: bool
    """Whether it is a primary without a quorum, which proposes no batches and starts no work."""
    is_repairing: bool
    """Damaged batches of its log are being replaced."""
    primary: int
    """Slot of the replica that leads the view, or would lead it."""
    head_op: int
    durable_op: int
    commit_op: int
    silence_ms: float
    """A backup that hears nothing for this long suspects its primary."""
    quorum_ms: float
    """A primary without a quorum for this long stops acting."""
    loop_lag_ms: float
    """The worst wake-up delay of the node thread, ignoring a dozen outliers per minute."""
    peers: tuple[PeerStatus, ...]
    stopped: str = ""
    """Why the replica has stopped permanently, if it has."""
    primary_heard_ms: float | None = None
    """On a backup, the time since it last heard from its primary. None before the first message."""
    told_op: int | None = None
    """The group's commit position according to heartbeats, or None if this process has received
    none. `commit_op` is the part of it that this replica holds.
    """
    clock_ms: float | None = None
    """How far the local wall clock is ahead of the group's median. None except on the primary."""
    is_full: bool = False
    """Its disk has no room for new work."""
    repaired: int = 0
    """How many damaged batches and superblock copies this process has repaired."""
    repaired_at_us: int = 0
    """When the last repair was noticed, by the wall clock."""
    is_disputed: bool = False
    """It has seen run stores differ at a mark, and no quorum has agreed since (C-18)."""
    is_drained: bool = False
    """Whether an operator has drained it in preparation for stopping it."""
    is_store_stuck: bool = False
    """Whether its run store is far behind and makes no progress (RS-24)."""
    refused: dict[str, int] = {}
    """Refused connections, incoming and outgoing, since the replica started, counted by reason."""
    member_count: int = 1
    views_begun: dict[Cause, int] = {}
    """Views that began here since the replica started, counted by why the previous view ended."""
    learners: tuple[PeerStatus, ...] = ()
    """On the primary, the learners, each under the slot that it will get."""
    is_displaced: bool = False
    """Whether it could not listen at the address that the member table has for it (L-9)."""
    is_undecided: bool = False
    """Whether the view that it should lead is blocked by a batch that no replica can read."""
    backoff_ms: float = 0.0
    """The silence timeout that back-off has set, or 0 (N-14). `silence_ms` includes it."""
    format_level: int = INITIAL_LEVEL
    """The format level that the group has committed, as far as this replica knows (K-4)."""
    is_blocked: bool = False
    """Whether the application's event loop has stopped answering."""
    lacks_listener: bool = False
    """Whether it is a server without `server.listen`, in a group where a quorum has one."""
    key_problem: str = ""
    """Why its encryption keys keep it from leading, as words that follow its name (EN-21)."""
    missing_code: tuple[str, ...] = ()
    """What it lacks that open runs or schedules need, as "name@version" or "name" (AD-22)."""
    deploy_check: DeployVerdict | None = None
    """None unless its engine has the setting `deploy_check`."""
    differing_settings: tuple[str, ...] = ()
    """The settings on which it and the members that are connected to it disagree (AD-21)."""
    log_fault: str = ""
    """Why its next open would rebuild or refuse its log, if it knows a reason (H-13)."""
    is_disk_hung: bool = False
    """Whether a write to its log has not returned for seconds."""


class ViewChange(msgspec.Struct, frozen=True):
    """A view that began on this replica."""

    at_us: int
    """When it began here, by the wall clock."""
    view: int
    primary: int
    cause: Cause
    took_ms: float
    """The time from leaving the previous view until this one began here."""
    views_failed: int
    """How many views in between never began here."""
    by: str = ""
    """The operator who requested the view change from this replica, if any."""
    name: str = ""
    """The primary's name. Earlier releases did not record it."""
    command: str = ""
    """The subcommand of `fusee cluster` that ended the epoch, if this view began the next one.

    It is no `Cause`, because an earlier release discards a saved history with an unknown cause.
    """
