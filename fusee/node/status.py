"""Track a node's status and view history for operators.

Any thread may call `status`, even while the node's thread hangs on its disk, which is when
operators need it most. It reads the fields without a lock, so they may come from different moments.
"""

from collections import deque
from contextlib import suppress

from fusee.base.limits import VIEW_CHANGES_KEPT_MAX
from fusee.base.logging import logger
from fusee.base.replica_settings import differing_keys
from fusee.vr import backoff
from fusee.vr.clocks import ahead_us
from fusee.vr.exit_view import asks
from fusee.vr.reconfig.learners import PendingTable, late_members
from fusee.vr.reconfig.members import FIRST_EPOCH, NON_VOTERS_FROM
from fusee.vr.repair import is_missing
from fusee.vr.state import ReplicaState, ReplicaStatus
from fusee.vr.status import Cause, Condition, NodeStatus, PeerStatus, ViewChange
lazy from fusee.base.clock import Clock
lazy from fusee.base.deploy_verdict import DeployVerdict
lazy from fusee.log.superblock import Member

LOGGER = logger("fusee.node")
MS = 1_000_000
_ASKED_FOR = Cause.HANDOVER, Cause.OPERATOR, Cause.DECISION


def command_of(before: tuple[Member, ...], after: tuple[Member, ...]) -> str:
    """Return the subcommand of `fusee cluster` that ends an epoch with this change of members."""
    if len(before) != len(after):
        return "grow" if len(before) < len(after) else "shrink"
    if {one.incarnation for one in before} != {one.incarnation for one in after}:
        return "replace"
    return "upgrade" if before == after else "set-address"


class StatusTracker:
    """Records the status of one node. Only the node's thread updates it."""

    def __init__(self, state: ReplicaState, clock: Clock) -> None:
        self.is_leading = False
        self.is_blocked = False
        """Whether the application's event loop has stopped answering."""
        self.key_problem = ""
        self.key_id = ""
        self.lacks_listener = False
        self.missing_code: tuple[str, ...] = ()
        self.deploy_check: DeployVerdict | None = None
        self.stopped = ""
        self.connected: set[int] = set()
        self.refused: dict[str, int] = {}
        """Refused connections by reason, as counted by `Peers`."""
        self.certificate_ends_s: dict[bytes, float] = {}
        """When the certificates of the members expire, by incarnation, as `Peers` saw them."""
        self.unbound_address = ""
        """The recorded address at which this process could not listen, if any (L-9)."""
        self.asked_by = ""
        """The last operator who requested a view change."""
        self.heard_ns: dict[int, int] = {}
        """When each member last sent any message. The protocol keeps its own, stricter times."""
        self.saved_views: tuple[ViewChange, ...] = ()
        """The history of earlier processes on this directory."""
        self.unreported_views: deque[ViewChange] = deque(maxlen=VIEW_CHANGES_KEPT_MAX)
        """Views that have begun, and that the node's thread has yet to log and save."""
        self._state = state
        self._clock = clock
        self._views: deque[ViewChange] = deque(maxlen=VIEW_CHANGES_KEPT_MAX)
        self._views_begun = dict.fromkeys(Cause, 0)
        self._begun_view: int = -1
        self._begun_table = state.table
        """The member table of the last view that began."""
        self._noted = (0, "", "")
        """The epoch, the command and the operator of the last request to end an epoch."""
        self._left_view: int = state.log_view
        self._left_ns = clock.monotonic_ns()
        self._why: Cause | None = Cause.STARTED
        self._repaired, self._repaired_at_us = 0, 0
        self._head_seen = state.head_ts_us, self._left_ns
        """The time of the newest batch, and the monotonic time at which an update first saw it."""
        self._disputed_op = 0
        self._faults = 0
        """The number of member faults known at the last update."""

    def answers(self, slot: int) -> bool:
        """Return whether a member is connected and not silent. A connection outlasts a hang."""
        heard_ns, now_ns = self.heard_ns.get(slot), self._clock.monotonic_ns()
        is_silent = heard_ns is None or now_ns - heard_ns >= self._state.silence_ns
        return slot in self.connected and not is_silent

    def update(self, cause: Cause) -> None:
        """Record a view that has ended or begun. `cause` classifies the input just handled."""
        state = self._state
        if state.head_ts_us != self._head_seen[0]:
            self._head_seen = state.head_ts_us, self._clock.monotonic_ns()
        if state.repaired != self._repaired:
            self._repaired, self._repaired_at_us = state.repaired, self._clock.wall_us()
        if len(state.faults) != self._faults:
            self._log_faults()
        if state.checkpoints.disputed_op != self._disputed_op:
            self._log_dispute(state.checkpoints.disputed_op)
        if state.view == self._begun_view and state.is_normal:
            self._track_suspicion(state, cause)
        elif self._begun_view >= 0 and not state.is_normal:
            self._left_view, self._begun_view = self._begun_view, -1
            self._left_ns = self._clock.monotonic_ns()
            self._why = self._why or cause
        elif state.is_normal:
            self._begin(state, cause)

    def _track_suspicion(self, state: ReplicaState, cause: Cause) -> None:
        """Record why this replica wants a view change, as the cause of one that may follow."""
        if not asks(state, state.slot, self._clock.monotonic_ns()):
            if self._why is not None:  # No view change followed, so forget this cause.
                self._why, self.asked_by = None, ""
        elif self._why is None:
            self._why = cause

    def was_handed_over(self) -> bool:
        """Return whether the previous primary chose this view, or at least was there when it began.

        A primary that has failed is disconnected, or was silent for a whole timeout before.
        """
        state = self._state
        previous = self._left_view % state.member_count
        if previous == state.slot:
            return True
        if previous not in self.connected or previous not in self.heard_ns:
            return False
        return self._left_ns - self.heard_ns[previous] < state.silence_ns // 2

    def note_decision(self) -> None:
        """Record that an operator gave up an unreadable batch, as the cause of the next view."""
        self._why = Cause.DECISION

    def note_operator(self, epoch: int, command: str, by: str) -> None:
        """Record who asks to end an epoch, for the first view of the next one."""
        self._noted = epoch, command, by

    def _begin(self, state: ReplicaState, cause: Cause) -> None:
        if not state.has_vote and not state.view:  # A new learner knows no view of its group yet.
            self._begun_view, self._why = state.view, None
            return
        cause, command = self._why or cause, ""
        before, self._begun_table = self._begun_table, state.table
        epoch, noted_command, operator = self._noted
        was_epoch = before.epoch or FIRST_EPOCH
        if state.epoch == was_epoch + 1 and cause in (Cause.OTHERS, Cause.OPERATOR):
            cause, command = Cause.OPERATOR, command_of(before.members, state.table.members)
            self.asked_by = operator if (epoch, noted_command) == (was_epoch, command) else ""
        elif cause is Cause.OPERATOR and epoch == state.epoch:  # The change has lapsed (HO-7).
            self.asked_by = self.asked_by or operator
        self._views_begun[cause] += 1
        took_ns = self._clock.monotonic_ns() - self._left_ns
        self._views.append(
            ViewChange(
                at_us=self._clock.wall_us(),
                view=state.view,
                primary=state.primary,
                cause=cause,
                took_ms=took_ns / MS,
                views_failed=max(0, state.view - self._left_view - 1),
                by=self.asked_by if cause in _ASKED_FOR else "",
                name=next(
                    (one.name for one in state.table.members if one.slot == state.primary), ""
                ),
                command=command,
            )
        )
        self.unreported_views.append(self._views[-1])
        self._begun_view, self._why, self.asked_by = state.view, None, ""

    def _log_dispute(self, op: int) -> None:
        """Log differing run stores once, although they differ again at every later mark (C-18)."""
        if not self._disputed_op:
            LOGGER.error(
                "run stores differ at batch %d, and no quorum agrees on one of them yet. The logs"
                " grow until a quorum does: bring back the missing replicas",
                op,
            )
        self._disputed_op = op

    def _log_faults(self) -> None:
        state = self._state
        if len(state.faults) > self._faults:
            for row in state.table.members:
                if row.incarnation in state.faults:
                    LOGGER.diagnose(
                        "replica-fault", "replica %s: %s", row.name, state.faults[row.incarnation]
                    )
        self._faults = len(state.faults)

    # ------------------------------------------------------------ any thread

    @property
    def history(self) -> tuple[ViewChange, ...]:
        """The last 64 views that began on this replica, across restarts, the oldest first.

        A replica that restarts within a view keeps its original entry for that view.
        """
        saved = self.saved_views
        last_saved = saved[-1].view if saved else -1
        later = (one for one in tuple(self._views) if one.view > last_saved)
        return (*saved, *later)[-VIEW_CHANGES_KEPT_MAX:]

    @property
    def coming(self) -> tuple[Member, ...]:
        """The new members in this node's pending member table."""
        state = self._state
        members = state.pending_table.members if state.pending_table is not None else ()
        known = {one.incarnation for one in state.table.members}
        return tuple(one for one in members if one.incarnation not in known)

    @property
    def late_members(self) -> tuple[Member, ...]:
        """The members that this node's pending member table still waits for (M-13)."""
        state, now_ns = self._state, self._clock.monotonic_ns()
        return tuple(state.table.members[slot] for slot in late_members(state, now_ns))

    @property
    def learners(self) -> tuple[PeerStatus, ...]:
        """The status of each learner, under its future slot. Only the primary knows them."""
        state = self._state
        pending = state.pending_table
        if pending is None:
            return ()
        return tuple(self._learner(non_voter.slot, pending) for non_voter in state.non_voters)

    def _learner(self, non_voter: int, pending: PendingTable) -> PeerStatus:
        heard_ns, durable_op = pending.heard_ns.get(non_voter), pending.durable.get(non_voter, -1)
        return PeerStatus(
            slot=non_voter - NON_VOTERS_FROM,
            is_connected=non_voter in self.connected,
            heard_ms=None if heard_ns is None else (self._clock.monotonic_ns() - heard_ns) / MS,
            acked_op=durable_op if durable_op >= 0 else None,
            lag=max(0, self._state.head_op - durable_op) if durable_op >= 0 else None,
        )

    def status(self) -> NodeStatus:
        """Return the node's current status."""
        state, clocks_ms = self._state, self._clocks_ms()
        return NodeStatus(
            slot=state.slot,
            at_us=self._clock.wall_us(),
            epoch=state.epoch,
            view=state.view,
            log_view=state.log_view,
            view_since_us=self._views[-1].at_us if self._views else 0,
            condition=self._condition(),
            is_leading=self.is_leading,
            is_abdicated=state.is_abdicated,
            is_repairing=is_missing(state) or state.is_log_unconfirmed,
            log_fault=state.log_fault,
            primary=state.primary,
            head_op=state.head_op,
            durable_op=state.durable_op,
            commit_op=state.commit_op,
            silence_ms=max(state.silence_ns, backoff.timeout_ns(state)) / MS,
            backoff_ms=backoff.timeout_ns(state) / MS,
            format_level=state.table.format_level,
            quorum_ms=state.quorum_ns / MS,
            loop_lag_ms=state.lag_ns / MS,
            peers=tuple(self._peer(slot, clocks_ms.get(slot)) for slot in state.others),
            stopped=self.stopped,
            primary_heard_ms=self._primary_heard_ms(),
            told_op=state.told_op if state.told_op >= 0 else None,
            clock_ms=clocks_ms.get(state.slot),
            is_full=state.is_full,
            repaired=self._repaired,
            repaired_at_us=self._repaired_at_us,
            is_disputed=self._disputed_op > 0,
            is_drained=state.is_drained,
            is_store_stuck=state.is_store_stuck,
            is_disk_hung=state.is_disk_hung,
            refused=dict(self.refused),
            member_count=state.member_count,
            views_begun=dict(self._views_begun),
            learners=self.learners,
            is_displaced=any(
                (one.incarnation, one.address) == (state.incarnation, self.unbound_address)
                for one in state.table.members
            ),
            is_undecided=state.undecided is not None,
            is_blocked=self.is_blocked,
            key_problem=self.key_problem,
            lacks_listener=self.lacks_listener,
            missing_code=self.missing_code,
            deploy_check=self.deploy_check,
            differing_settings=self._differing_settings(),
        )

    def _differing_settings(self) -> tuple[str, ...]:
        state = self._state
        rows = (row for row in state.table.members if row.slot in self.connected)
        peers = filter(None, (state.announced.get(row.incarnation) for row in rows))
        known = (state.settings, *(one.settings for one in peers))
        return differing_keys([one for one in known if one is not None])

    def _primary_heard_ms(self) -> float | None:
        """Return the time since the primary's last message in that role, or None."""
        state = self._state
        heard_ns = state.heard_ns.get(state.primary)
        if state.is_primary or state.told_op < 0 or heard_ns is None:
            return None  # A restarted replica only assumes that it has heard the primary.
        return max(0, self._clock.monotonic_ns() - heard_ns) / MS

    def _clocks_ms(self) -> dict[int, float]:
        """Return how far each replica's clock is ahead. Only the primary knows this."""
        state = self._state
        if not (state.is_normal and state.is_primary):
            return {}
        return {slot: apart_us / 1000 for slot, apart_us in ahead_us(state).items()}

    def _condition(self) -> Condition:
        state, job = self._state, self._state.job
        if self.stopped:
            return Condition.STOPPED
        if not state.has_vote:
            return Condition.BARRED if state.was_member else Condition.LEARNER
        if state.status is ReplicaStatus.VIEW_CHANGE and job is not None and job.is_far:
            return Condition.SYNCING
        return Condition(state.status.value)

    def _peer(self, slot: int, clock_ms: float | None) -> PeerStatus:
        state = self._state
        heard_ns = self.heard_ns.get(slot)
        row = next((row for row in state.table.members if row.slot == slot), None)
        is_primary = state.is_primary and state.is_normal
        echo_ns = state.heard_ns.get(slot, state.view_since_ns)
        acked_op = state.durable.get(slot, 0) if is_primary else None
        lag_bytes, lag_ms = self._behind(acked_op) if acked_op is not None else (None, None)
        return PeerStatus(
            slot=slot,
            is_connected=slot in self.connected,
            heard_ms=None if heard_ns is None else (self._clock.monotonic_ns() - heard_ns) / MS,
            acked_op=acked_op,
            lag=None if acked_op is None else max(0, state.head_op - acked_op),
            lag_bytes=lag_bytes,
            lag_ms=lag_ms,
            clock_ms=clock_ms,
            fault="" if row is None else state.faults.get(row.incarnation, ""),
            echo_ms=max(0, self._clock.monotonic_ns() - echo_ns) / MS if is_primary else None,
            name=str(slot) if row is None else row.name,
            has_room=is_primary and slot in state.ready_to_lead,
            certificate_end_s=None if row is None else self.certificate_ends_s.get(row.incarnation),
        )

    def _behind(self, op: int) -> tuple[int | None, float | None]:
        """Return the size of the batches after an op, and the age of the first of them."""
        state = self._state
        size_bytes, since_us = 0, None
        with suppress(IndexError):  # The node's thread may shorten the tail meanwhile.
            for above_op in range(op + 1, state.head_op + 1):
                entry = state.tail.get(above_op)
                if entry is None or entry.batch is None:
                    return None, None
                since_us = since_us or entry.batch.ts_us
                size_bytes += len(entry.batch.data)
        clock = self._clock  # Use the group's time, as the batches do, not the local clock.
        now_us = state.time_bounds.bound(clock.wall_us(), clock.monotonic_ns())
        # After a correction, the batches stay ahead of the clocks by an offset that only the engine
        # knows. The newest batch and its age then give the time.
        head_us, seen_ns = self._head_seen
        now_us = max(now_us, state.head_ts_us, head_us + (clock.monotonic_ns() - seen_ns) // 1000)
        age_ms = 0.0 if since_us is None else max(0, now_us - since_us) / 1000
        return size_bytes, age_ms
