"""Drive one replica of a group: feed it inputs, and carry out its sends and writes.

    messages, ticks, connections ─┐            ┌─> transport     messages first,
    append requests ──────────────┼─> replica ─┤
    completed duties ─────────────┘            ├─> storage       then disk duties (N-1),
                                               └─> publish       then a new snapshot (GN-3)

The node handles one input at a time, and its handlers neither wait nor raise. Any failure stops the
node permanently and is reported once (GN-5, SD-6). Use it on the thread that owns the log, unless a
docstring says "any thread". The rules are in docs/internals/node.md.

After a routine input (N-16), the node only sends, writes and publishes commits. After any other
input, it also checks its role, the members, the run store and its timer.
"""

from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Any

from msgspec.structs import replace

from fusee.base.errors import EngineStopped
from fusee.base.ids import OpNumber, Reign, Ticket
from fusee.engine.commit_log import PrimaryRole, Stopped
from fusee.log.recovery.replica_scan import MemberBarred
from fusee.node.admin.reconfig import PendingReconfigs
from fusee.node.batch_cache import CommittedBatchCache
from fusee.node.channel import (
    AppendRequest,
    NodeSnapshot,
    ReignProgress,
    following_of,
    initial_snapshot,
)
from fusee.node.deferral import Deferral
from fusee.node.group_clock import record_wall_clock
from fusee.node.handover_policy import HandoverPolicy
from fusee.node.lag import LagMeter
from fusee.node.log_maintenance import IdleSealer, LogScrubber
from fusee.node.peer_reads import PeerReads
from fusee.node.quiescence import Quiescence
from fusee.node.status import StatusTracker
from fusee.vr.deadlines import heartbeat_ns, next_tick_ns
from fusee.vr.reads import is_followed, quorum_ns
from fusee.vr.ready import Duty, Ready
from fusee.vr.replica import Replica
from fusee.vr.status import Cause
from fusee.vr.tickets import Tickets
lazy from fusee.base.clock import Clock
lazy from fusee.log.superblock import Member
lazy from fusee.node.checkpoint_worker import CheckpointWorker
lazy from fusee.node.storage import GroupStorage
lazy from fusee.node.transport import Transport
lazy from fusee.vr.checkpoint.store_duties import StoreOutcome
lazy from fusee.vr.clocks import TimeBounds
lazy from fusee.vr.messages import AnyMessage
lazy from fusee.vr.state import ReplicaState

BATCHES_AHEAD = 2
"""The most uncommitted batches. Records that arrive meanwhile share the next batch (N-10)."""
LOAD_BYTES_MAX = 1 << 20
"""The most bytes read for the engine at a time, because the read blocks the node's thread."""
ANNOUNCE_NS = 4_000_000
"""If no batch follows a commit within this time, the primary announces it with a heartbeat."""
FOLD_NS = 10_000_000
"""While batches keep coming, a backup passes commits to its engine at this interval (GN-13)."""
FLOW_NS = 50_000_000
"""How long after the start of a write the node expects a commit or the next batch (GN-14)."""
NO_RIGHT_TO_ACT = (Reign(-1), 0)


class GroupNode:
    """Implements `fusee.io.net.peers.PeersOwner`, and the operations of `NodeHandle`."""

    _transport: Transport

    def __init__(
        self,
        state: ReplicaState,
        storage: GroupStorage,
        clock: Clock,
        publish: Callable[[NodeSnapshot], None],
        set_alarm: Callable[[int], None] = lambda due_ns: None,
    ) -> None:
        """`set_alarm` requests a call of `on_alarm` no later than the given monotonic time.

        A driver may instead call `on_tick` every few milliseconds.
        """
        self.may_act: tuple[Reign, int] = NO_RIGHT_TO_ACT
        """Any thread: a reign, and the time until which its primary may start steps (GN-4)."""
        self.decided = CommittedBatchCache()
        self.tracker = StatusTracker(state, clock)
        self.handover_policy = HandoverPolicy(state, self.tracker, clock)
        self.deferral = Deferral(state, self.tracker, clock)
        self.quiescence = Quiescence(state, clock)
        self.snapshot: NodeSnapshot = initial_snapshot(state)
        """The snapshot that was published last."""
        self._next: NodeSnapshot = self.snapshot
        """The snapshot to publish once the current input is fully handled."""
        record_wall_clock(clock, state)
        self.replica = Replica(state)
        on_read = partial(self._handle, Cause.OTHERS, self.replica.on_read)
        self.peer_reads = PeerReads(storage, on_read, self.stop)
        self._storage = storage
        self._clock = clock
        self._publish = publish
        self._set_alarm = set_alarm
        self._flow_ends_ns = 0
        """Until this time batches count as flowing, and a steady node ticks once per heartbeat."""
        self._tickets = Tickets()
        self._now_us = 0
        self._ended: deque[Duty] = deque()
        """Duties that completed while another input was being handled, as inline writes do."""
        self._is_working = False
        self._sealer = IdleSealer(storage, self.stop)
        self._scrubber = LogScrubber(storage, self.replica)
        self._lag = LagMeter()
        self._asked = 0
        """The newest confirmation token that could not be sent to the backups yet."""
        self._known = state.table, state.non_voters
        """The member table and non-voters that the transport knows."""
        self._reconfigs = PendingReconfigs(self.replica)
        self._wants_mark = False
        self._expired = b""
        """The content of the wanted mark."""
        self.store: CheckpointWorker | None = None
        """The link to the run store. Without one, this member has no checkpoints."""
        self._wanted: OpNumber | None = None
        """The op that the engine wants to load and that the disk could not supply yet."""

    @property
    def time_bounds(self) -> TimeBounds:
        """Any thread: the bounds within which the engine's clock is trusted (TM-2)."""
        return self.replica.state.time_bounds

    # ------------------------------------------------------------ inputs

    def start(self, transport: Transport) -> None:
        """Join the group. Call this after the log has been recovered."""
        self._transport = transport
        self._handle(Cause.STARTED, self.replica.on_recovered)

    def on_message(self, slot: int, message: AnyMessage) -> None:
        """Handle a message from a member."""
        self.tracker.heard_ns[slot] = self._clock.monotonic_ns()
        self._handle(Cause.OTHERS, self.replica.on_message, slot, message)

    def on_connected(self, slot: int) -> None:
        """Handle a new connection to a member."""
        self.tracker.connected.add(slot)
        self._flow_ends_ns = 0  # The member may have missed a batch that needs its ack.
        self._handle(Cause.OTHERS, self.replica.on_connected, slot)

    def on_disconnected(self, slot: int) -> None:
        """Handle a lost connection, which is a hint that the member has died (N-11)."""
        self.tracker.connected.discard(slot)
        self._handle(Cause.CONNECTION_LOST, self.replica.on_disconnected, slot)

    def on_failure(self, error: BaseException) -> None:
        """Stop the node because of an exception on its thread."""
        self.stop(error)

    def on_alarm(self, late_ns: int) -> bool:
        """Handle the alarm, which rang `late_ns` late. Return whether this was a full tick.

        While batches flow they carry the commits, so the node ticks only once a heartbeat (GN-14).
        """
        state, now_ns = self.replica.state, self._clock.monotonic_ns()
        tick_ns = min(self._flow_ends_ns, state.beat_ns + heartbeat_ns(state))
        if now_ns >= tick_ns or not state.is_steady:
            self.on_tick(late_ns)
            return True
        self._lag.add(late_ns, now_ns)
        self._set_alarm(tick_ns)
        if self._next.leading is None:
            self._handle(Cause.OTHERS, self._release_commits)
        return False

    def on_tick(self, late_ns: int = 0) -> None:
        """Check the timeouts. Call this only after every ready socket has been read (GN-6).

        `late_ns` is how much later than planned the thread woke.
        """
        state = self.replica.state
        cause = Cause.NO_QUORUM if state.is_primary and state.is_normal else Cause.SILENCE
        self._handle(cause, self._tick, late_ns)
        if self._clock.monotonic_ns() >= self._scrubber.due_ns:
            self._handle(cause, self._scrubber.tick)
        if self._asked:
            self.confirm(self._asked)
        if self._wanted is not None:
            self.load(self._wanted)

    def order(self, request: AppendRequest) -> None:
        """Replicate the engine's records. A request from an ended reign is dropped (GN-2)."""
        self._handle(Cause.OTHERS, self._accept_append, request)

    def confirm(self, token: int) -> None:
        """Ask a quorum whether this node is still primary. A token also confirms all lower ones."""
        self._handle(Cause.OTHERS, self._request_confirmation, token)

    def load(self, from_op: OpNumber) -> None:
        """Read committed batches from the log into the cache, retrying on each tick if needed."""
        self._handle(Cause.OTHERS, self._load, from_op)

    def hand_over(self, slot: int | None) -> None:
        """Hand over to a member once all batches are committed, or after 200 ms (SD-4).

        None picks the best successor.
        """
        self._handle(Cause.HANDOVER, self._plan_handover, slot)

    def mark(self, now_us: int, expired: bytes = b"") -> None:
        """Append a checkpoint mark, once this node is the primary (C-1)."""
        self._handle(Cause.OTHERS, self._want_mark, (now_us, expired))

    def on_store(self, outcome: StoreOutcome) -> None:
        """Handle a mark that the run store has reached, or the outcome of a store duty."""
        self._handle(Cause.OTHERS, self.replica.on_store, outcome)

    def change(
        self, members: tuple[Member, ...], then: Callable[[bool], object], level: int = 0
    ) -> None:
        """Request a new member table or a higher format level.

        `then` receives True once the group has committed the change (M-11). It receives False if
        this node is not or no longer the primary, or if a different change is pending. The engine
        quiesces before the epoch ends (HO-6).
        """
        self._handle(Cause.OPERATOR, self._request_reconfig, members, level, then)

    def on_quiesced(self) -> None:
        """End the epoch now if it only waited for the engine's report."""
        self._handle(Cause.OPERATOR, self.replica.full_check, Ready())

    def withdraw(self, members: tuple[Member, ...]) -> None:
        """Withdraw the pending change to these members (M-12)."""
        self._handle(Cause.OPERATOR, self.replica.withdraw_members, members)

    def leave_view(self, view: int) -> None:
        """Ask for a view change, as if the view's primary had failed. A quorum must agree."""
        state = self.replica.state
        if state.view == view and not state.is_primary:
            self._handle(Cause.OPERATOR, self.replica.suspect)

    def stop(self, error: BaseException | None) -> None:
        """Stop the node permanently. Idempotent."""
        if self.snapshot.stopped is not None:
            return
        if isinstance(error, EngineStopped) and error.cause is not None:
            error = error.cause  # The log failed earlier, during an internal write.
        self.may_act = NO_RIGHT_TO_ACT
        self.tracker.is_leading = False
        self.tracker.stopped = repr(error) if error is not None else "closed"
        self.snapshot = replace(self._next, stopped=Stopped(error), is_halted=True)
        self._publish(self.snapshot)
        self._reconfigs.end(is_done=False)

    # ------------------------------------------------------------ handling an input

    def _handle(self, cause: Cause, handler: Callable[..., Ready], *values: Any) -> None:
        """Pass one input to a handler, and carry out everything that follows from it."""
        if self.snapshot.stopped is not None:
            return
        try:
            was_working, self._is_working = self._is_working, True
            self._carry_out(handler(*values, self._clock.monotonic_ns()), cause)
            if not was_working:
                self._drain()
                self._is_working = False
        except BaseException as error:
            self.stop(error)  # After a failure, the node's state cannot be trusted (S-8).

    def _drain(self) -> None:
        """Handle completed duties, propose waiting records, then publish the new snapshot."""
        replica, state = self.replica, self.replica.state
        while self.snapshot.stopped is None:
            if self._ended:
                ready = replica.on_done(self._ended.popleft(), self._clock.monotonic_ns())
                self._carry_out(ready, Cause.OTHERS)
            elif not state.is_steady and self._begin_pending():
                continue
            elif self._tickets.waiting and self._may_order():
                sections = self._tickets.take(OpNumber(state.head_op + 1))
                self._carry_out(replica.propose(sections, self._now_us)[1], Cause.OTHERS)
            elif self._next is not self.snapshot:
                self.snapshot = self._next
                self._publish(self.snapshot)
            else:
                return

    def _begin_pending(self) -> bool:
        """Begin a handover, the end of the epoch or a mark, if one can; return whether one did."""
        replica, now_ns = self.replica, self._clock.monotonic_ns()
        if (slot := self.handover_policy.take_target()) is not None:
            self._carry_out(replica.hand_over(slot, now_ns), Cause.HANDOVER)
        elif replica.may_end_epoch(now_ns) and self.quiescence.may_end_epoch():
            self._carry_out(replica.end_epoch(self._now_us)[1], Cause.OPERATOR)
        elif self.quiescence.is_in_vain():
            self._carry_out(replica.lead_anew(now_ns), Cause.OPERATOR)
        elif self._wants_mark and self._next.leading and replica.can_propose:
            self._wants_mark = False
            self._carry_out(replica.mark(self._now_us, self._expired)[1], Cause.OTHERS)
        else:
            return False
        return True

    def _carry_out(self, ready: Ready, cause: Cause) -> None:
        """Carry out the replica's output: first the messages, then the disk duties (N-1)."""
        leading = self._next.leading
        if not ready.is_routine:
            self._update_snapshot(cause)
        elif leading is not None and self.replica.state.commit_op > self._next.decided_op:
            self._take_decided(leading)
        for slot, message in ready.messages:
            self._transport.send(slot, message)
        if not ready.is_routine:
            self._carry_out_rest(ready)
        elif ready.write is not None:
            self._submit(ready.write)

    def _submit(self, duty: Duty) -> None:
        """Start a write, and set the alarm in case no other write follows soon."""
        if self.snapshot.stopped is None:
            now_ns = self._sealer.wrote_ns = self._clock.monotonic_ns()
            self._flow_ends_ns = now_ns + FLOW_NS
            self._set_alarm(now_ns + (FOLD_NS if self._next.leading is None else FLOW_NS))
            self._storage.submit(duty, partial(self._done, duty))

    def _carry_out_rest(self, ready: Ready) -> None:
        """Carry out a non-routine input's output other than messages, and plan the next tick."""
        for duty in ready.duties:
            self._submit(duty)
        if ready.fault:
            self.stop(MemberBarred(ready.fault))
        self._update_members()
        if self.store is not None:
            self.store.carry_out(ready.store)
        for asked in ready.reads:
            self.peer_reads.start(asked)
        if ready.confirmed:
            self._next = replace(self._next, confirmed=max(ready.confirmed))
        tick_ns = next_tick_ns(self.replica.state, self._clock.monotonic_ns())
        self._set_alarm(min(tick_ns, self._sealer.due_ns))

    def _update_members(self) -> None:
        """Pass a new member table to the transport, after the messages for the old one are sent."""
        state = self.replica.state
        if self._known != (state.table, state.non_voters):
            self._known = state.table, state.non_voters
            self._transport.set_members(*self._known)
        self._reconfigs.update()

    def _done(self, duty: Duty, error: BaseException | None) -> None:
        """Handle a completed duty. An inline write calls this from within `submit`."""
        if error is not None:
            self.stop(error)
        elif self._is_working:
            self._ended.append(duty)
        else:
            self._handle(Cause.OTHERS, self.replica.on_done, duty)

    def _may_order(self) -> bool:
        state = self.replica.state
        return (
            self.handover_policy.target is None
            and state.head_op - state.commit_op < BATCHES_AHEAD
            and self.replica.can_propose
        )

    # ------------------------------------------------------------ requests from the engine

    def _accept_append(self, request: AppendRequest, now_ns: int) -> Ready:
        leading = self._next.leading
        if leading is not None and leading.reign == request.reign:
            self._now_us = max(self._now_us, request.now_us)
            self._tickets.adopt_waiting(request.groups, request.size_bytes)
        return Ready(is_routine=True)

    def _want_mark(self, mark: tuple[int, bytes], now_ns: int) -> Ready:
        now_us, self._expired = mark
        self._wants_mark, self._now_us = True, max(self._now_us, now_us)
        return Ready()

    def _request_confirmation(self, token: int, now_ns: int) -> Ready:
        self._asked = 0
        if self._next.leading is None:
            return Ready()  # The engine learns from its role that it is not the primary.
        ready = self.replica.read(token, now_ns)
        if ready is None:
            self._asked = token
        return ready or Ready()

    def _plan_handover(self, slot: int | None, now_ns: int) -> Ready:
        if self._next.leading is not None:
            self.handover_policy.aim(slot)
        return Ready()

    def _request_reconfig(
        self, members: tuple[Member, ...], level: int, then: Callable[[bool], object], now_ns: int
    ) -> Ready:
        if self._next.leading is not None:
            self._reconfigs.add(members, then, level)
        else:
            then(False)
        return Ready()

    def _load(self, from_op: OpNumber, now_ns: int) -> Ready:
        found = self._storage.batches(from_op, self._next.decided_op, LOAD_BYTES_MAX)
        self._wanted = None if found else from_op
        if found:
            self.decided.keep_loaded(found)
            self._next = replace(self._next, loads=self._next.loads + 1)
        return Ready() if found else self._scrubber.check_batch(from_op, now_ns)

    # ------------------------------------------------------------ updating the snapshot

    def _tick(self, late_ns: int, now_ns: int) -> Ready:
        state = self.replica.state
        self._lag.add(late_ns, now_ns)
        state.lag_ns = self._lag.lag_ns
        record_wall_clock(self._clock, state)
        self._sealer.tick(now_ns)
        if self.snapshot.stopped is not None:
            return Ready()  # The seal has failed, so nothing more may be sent (GN-5).
        return self.replica.on_tick(now_ns, late_ns)

    def _release_commits(self, now_ns: int) -> Ready:
        """Pass the commits that routine inputs have accumulated to a backup's engine."""
        if self.replica.state.commit_op > self._next.decided_op:
            self._take_decided(None)
        return Ready(is_routine=True)

    def _update_snapshot(self, cause: Cause) -> None:
        """Update the snapshot after a non-routine input: first the commits, then the role
        (GN-3)."""
        state, leading = self.replica.state, self._next.leading
        self.tracker.update(cause)
        if leading is not None:
            if state.is_normal and Reign(state.view) == leading.reign:
                self._renew_right(leading.reign)
            else:
                self._end_reign()
                leading = None
        if state.commit_op > self._next.decided_op:
            self._take_decided(leading)
        elif state.whole_op > self._next.whole_op:
            self._next = replace(self._next, whole_op=OpNumber(state.whole_op))
        if leading is None:
            leading = self._take_role()
        is_halted = state.has_lost_right or self.handover_policy.target is not None
        if leading is not self._next.leading or is_halted != self._next.is_halted:
            self._next = replace(self._next, leading=leading, is_halted=is_halted)
            self.tracker.is_leading = state.is_leading = leading is not None
        is_mark_due = self._wants_mark and leading is not None
        is_awaited = self._asked or self._wanted is not None or self.quiescence.has_begun
        if is_halted or is_mark_due or is_awaited:
            state.is_steady = False

    def _renew_right(self, reign: Reign) -> None:
        """Extend the right to act according to the quorum's latest answers (GN-4)."""
        state, before_ns = self.replica.state, self.may_act[1]
        self.may_act = (reign, quorum_ns(state) + state.quorum_ns)
        # Read the clock last: until the line above, the engine may have seen the old right expire.
        if before_ns <= self._clock.monotonic_ns() < self.may_act[1]:
            self._next = replace(self._next, renewals=self._next.renewals + 1)

    def _end_reign(self) -> None:
        """End the reign. The outcome of its uncommitted tickets stays unknown (GN-2)."""
        self.may_act = NO_RIGHT_TO_ACT
        self.handover_policy.target = None
        if self._tickets.appended:
            self._next = replace(self._next, before=self._next.reached)
        self._tickets = Tickets()

    def _take_decided(self, leading: PrimaryRole | None) -> None:
        state = self.replica.state
        self.decided.take(state.tail, self._next.decided_op, state.commit_op)
        snapshot = replace(
            self._next,
            decided_op=state.commit_op,
            whole_op=OpNumber(state.whole_op),
            ts_us=state.head_ts_us,
        )
        if leading is not None:
            ticket = self._tickets.commit(state.commit_op)
            snapshot = replace(
                snapshot, reached=ReignProgress(leading.reign, ticket, state.commit_op)
            )
            if state.commit_op == state.head_op:
                self._flow_ends_ns = self._clock.monotonic_ns() + ANNOUNCE_NS
                self._set_alarm(self._flow_ends_ns)
        self._next = snapshot

    def _take_role(self) -> PrimaryRole | None:
        """Lead only once a quorum follows and all inherited batches are committed (GN-1)."""
        state, snapshot = self.replica.state, self._next
        if snapshot.following != (following := following_of(state)):
            self._next = snapshot = replace(
                snapshot, following=following, format_level=state.table.format_level
            )
        if state.is_normal and snapshot.begun_view != state.view:
            self._next = snapshot = replace(snapshot, begun_view=state.view)
        is_primary = state.is_normal and state.is_primary and is_followed(state)
        if not is_primary or state.commit_op < state.barrier_op:
            return None
        assert state.head_op == state.barrier_op, "a batch was proposed before the engine led"
        if self.handover_policy.hands_over_at_once():
            return None
        if self.deferral.applies():
            state.is_steady = False  # The next ack or tick must come here again.
            return None
        reign = Reign(state.view)
        self._next = replace(snapshot, reached=ReignProgress(reign, Ticket(0), state.commit_op))
        self.may_act = (reign, quorum_ns(state) + state.quorum_ns)
        return PrimaryRole(reign, OpNumber(state.head_op + 1))
