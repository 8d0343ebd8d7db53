"""The entry point of the protocol: `Replica` dispatches each input to a sub-protocol.

Every method takes one input and the current time, and returns a `Ready` with the resulting work.
The driver reports each completed duty to the method named in `fusee.vr.ready`. There is no method
for a failed duty, because the driver then stops the replica (S-8).

An input ends with `full_check`, which lets every sub-protocol do its pending work. While the
replica is steady, the inputs of normal operation skip that step (`fusee.vr.steady_state`).
"""

from collections.abc import Sequence

from fusee.log.batch import Batch, BatchKind, mark_sections
from fusee.vr import (
    backup,
    catch_up,
    deadlines,
    exit_view,
    log_install,
    log_stage,
    log_write,
    normal,
    reads,
    repair,
    resend_limit,
    rollback_detection,
    steady_state,
    view_change,
)
from fusee.vr.batch_requests import may_ask
from fusee.vr.checkpoint import dispatch, quorum_checkpoints
from fusee.vr.messages import (
    AnyMessage,
    Batches,
    CheckpointMessage,
    Chunk,
    Commit,
    DoViewChange,
    EpochBegun,
    ExitView,
    GetBatches,
    GetChunk,
    GetLog,
    GetManifest,
    GetView,
    Introduction,
    LogRange,
    Manifest,
    Offer,
    Ping,
    Prepare,
    PrepareOk,
    Reminder,
    StartView,
)
from fusee.vr.promises import on_saved
from fusee.vr.ready import Duty, Install, Keep, ReadLog, Ready, Rewrite, Save, Stage, Write
from fusee.vr.reconfig import epochs, learners
from fusee.vr.restart import on_member_recovered
from fusee.vr.state import ReplicaState, ReplicaStatus
lazy from fusee.log.superblock import BatchId, Member
lazy from fusee.vr.checkpoint.store_duties import StoreOutcome
lazy from fusee.vr.log_selection import UndecidedBatch

_DEAF = ReplicaStatus.RECOVERING, ReplicaStatus.BARRED
_OF_ANYBODY = Reminder | Introduction
"""Messages about a replica's directory. They are valid in any epoch and view."""
_OF_GUESTS = (
    PrepareOk | GetView | GetLog | LogRange | GetBatches | Batches | CheckpointMessage | _OF_ANYBODY
)
"""Messages accepted from a non-voter: requests, replies to this replica's requests, and the acks
of a learner."""


class Replica:
    """The protocol state machine of one replica, with one method for each kind of input."""

    __slots__ = ("state",)

    def __init__(self, state: ReplicaState) -> None:
        self.state = state

    def on_recovered(self, now_ns: int) -> Ready:
        """Start the protocol after the log has been read from disk."""
        ready = Ready()
        on_member_recovered(self.state, now_ns, ready)
        return self.full_check(ready, now_ns)

    # ------------------------------------------------------------ completed duties

    def on_saved(self, saved: Save, now_ns: int) -> Ready:
        """Handle a completed `Save`: the superblock is durable."""
        ready = Ready()
        if on_saved(self.state, saved, ready):
            log_install.on_promised(self.state, now_ns, ready)
        return self.full_check(ready, now_ns)

    def on_written(self, written: Write, now_ns: int) -> Ready:
        """Handle a completed `Write`: its batches are durable."""
        state = self.state
        ready = Ready(is_routine=state.is_steady)
        normal.after_write(state, ready, has_moved=log_write.on_completed(state, written))
        return ready if state.is_steady else self.full_check(ready, now_ns)

    def on_rewritten(self, rewritten: Rewrite, now_ns: int) -> Ready:
        """Handle a completed `Rewrite`: a damaged batch is durable again."""
        ready = Ready()
        has_moved = log_write.on_rewritten(self.state, rewritten.batch, rewritten.log_gen)
        normal.after_write(self.state, ready, has_moved=has_moved)
        return self.full_check(ready, now_ns)

    def on_installed(self, installed: Install, now_ns: int) -> Ready:
        """Handle a completed `Install`: the new log is durable."""
        ready = Ready()
        log_install.on_installed(self.state, installed, ready)
        return self.full_check(ready, now_ns)

    def on_staged(self, stage: Stage, now_ns: int) -> Ready:
        """Handle a completed `Stage`: its batches are in the open bracket."""
        ready = Ready()
        log_stage.on_staged(self.state, stage, now_ns)
        return self.full_check(ready, now_ns)

    def on_read(self, read: ReadLog, batches: Sequence[Batch], now_ns: int) -> Ready:
        """Handle a completed `ReadLog`: send the batches to the peer that requested them."""
        ready = Ready()
        catch_up.on_read(self.state, read, batches, ready)
        return self.full_check(ready, now_ns)

    def on_kept(self, kept: Keep, now_ns: int) -> Ready:
        """Handle a completed `Keep`: the checkpoint is recorded and the log is trimmed."""
        ready = Ready()
        quorum_checkpoints.on_kept(self.state, kept, ready)
        return self.full_check(ready, now_ns)

    def on_store(self, outcome: StoreOutcome, now_ns: int) -> Ready:
        """Handle a result or a notification from the run store."""
        ready = Ready()
        dispatch.on_store(self.state, outcome, ready)
        return self.full_check(ready, now_ns)

    def on_lost(self, batch: BatchId, now_ns: int) -> Ready:
        """Repair a durable batch that has become unreadable.

        Call again until it is readable (H-5).
        """
        ready = Ready()
        if self.state.status not in _DEAF:
            repair.on_lost(self.state, batch, ready)
        return self.full_check(ready, now_ns)

    def on_done(self, duty: Duty, now_ns: int) -> Ready:
        """Handle a completed duty of any type."""
        match duty:
            case Write():
                return self.on_written(duty, now_ns)
            case Save():
                return self.on_saved(duty, now_ns)
            case Stage():
                return self.on_staged(duty, now_ns)
            case Install():
                return self.on_installed(duty, now_ns)
            case Rewrite():
                return self.on_rewritten(duty, now_ns)
            case Keep():
                return self.on_kept(duty, now_ns)

    # ------------------------------------------------------------ the engine

    @property
    def can_propose(self) -> bool:
        """Whether `propose` may be called now."""
        return normal.can_propose(self.state)

    def propose(self, sections: Sequence[tuple[int, bytes]], now_us: int) -> tuple[Batch, Ready]:
        """Append the next batch and replicate it. Requires `can_propose`."""
        ready = Ready(is_routine=self.state.is_steady)
        batch = normal.propose(self.state, sections, now_us, ready)
        return batch, ready

    def mark(self, now_us: int, expired: bytes = b"") -> tuple[Batch, Ready]:
        """Propose a batch at which every run store makes a checkpoint (C-1)."""
        ready = Ready()
        sections = mark_sections(expired)
        batch = normal.propose(self.state, sections, now_us, ready, BatchKind.CHECKPOINT_MARK)
        return batch, ready

    def request_members(self, members: tuple[Member, ...], level: int = 0) -> bool:
        """Request a new member table. Return False on a backup, or if another request is open
        (M-11).

        A `level` above the group's also raises the format level (K-4). The request is complete when
        `state.table` has these members and this level. It lapses when the view ends.
        """
        state = self.state
        return (
            state.is_normal and state.is_primary and learners.request_members(state, members, level)
        )

    def withdraw_members(self, members: tuple[Member, ...], now_ns: int) -> Ready:
        """Cancel the request for `members`, unless its batch has been proposed already."""
        learners.withdraw_members(self.state, members)
        return self.full_check(Ready(), now_ns)

    def give_up(self, batch: UndecidedBatch) -> bool:
        """On an operator's request, let the next view's log end before an unrecoverable batch
        (V-14).

        The request lasts until a view begins. It has an effect only if log selection is undecided
        at exactly this batch. Return False if no view change is in progress.
        """
        if self.state.status is not ReplicaStatus.VIEW_CHANGE:
            return False
        self.state.given_up = batch
        return True

    def may_end_epoch(self, now_ns: int) -> bool:
        """Whether `end_epoch` may be called now."""
        return epochs.may_end(self.state, now_ns)

    def end_epoch(self, now_us: int) -> tuple[Batch, Ready]:
        """Propose the batch that ends the epoch and holds the requested member table."""
        ready = Ready()
        return epochs.end(self.state, now_us, ready), ready

    def hand_over(self, slot: int, now_ns: int) -> Ready:
        """If this replica is the primary, enter the next view that `slot` leads (SD-4)."""
        ready = Ready()
        state = self.state
        if state.is_normal and state.is_primary and slot != state.slot:
            ahead = (slot - state.view) % state.member_count
            view_change.enter(state, state.view + ahead, now_ns, ready)
        return self.full_check(ready, now_ns)

    def lead_anew(self, now_ns: int) -> Ready:
        """On the primary, end the reign by entering the next view that it leads itself (HO-7)."""
        ready = Ready()
        view_change.enter(self.state, self.state.view + self.state.member_count, now_ns, ready)
        return self.full_check(ready, now_ns)

    def read(self, token: int, now_ns: int) -> Ready | None:
        """Ask a quorum to confirm that this replica is still the primary. Return None if it is not.

        `token` appears in `Ready.confirmed` of this or a later input, unless the role changes
        first.
        """
        ready = Ready()
        return (
            self.full_check(ready, now_ns) if reads.ask(self.state, token, now_ns, ready) else None
        )

    # ------------------------------------------------------------ peers and timers

    def on_tick(self, now_ns: int, late_ns: int = 0) -> Ready:
        """Handle a timer tick. `late_ns` is how much later than scheduled the call is."""
        ready = Ready()
        deadlines.on_tick(self.state, now_ns, late_ns, ready)
        return self.full_check(ready, now_ns)

    def on_connected(self, slot: int, now_ns: int) -> Ready:
        """Handle a new connection. The peer may have restarted since the last one (RM-2)."""
        ready = Ready()
        self.state.connected.add(slot)
        if self.state.status not in _DEAF:
            self.state.announced_op = -1
            resend_limit.on_connected(self.state, slot)
            rollback_detection.on_connected(self.state, slot, ready)
        return self.full_check(ready, now_ns)

    def on_disconnected(self, slot: int, now_ns: int) -> Ready:
        """Handle a lost connection.

        If it was to the primary, ask to leave the view at once (N-11).
        """
        self.state.connected.discard(slot)
        return self._suspect(slot, now_ns)

    def _suspect(self, slot: int, now_ns: int) -> Ready:
        ready = Ready()
        state = self.state
        is_suspect = slot == state.primary and not state.is_primary
        if is_suspect and state.is_normal and exit_view.ask_to_leave(state, now_ns, ready):
            view_change.enter(state, state.view + 1, now_ns, ready)
        return self.full_check(ready, now_ns)

    def suspect(self, now_ns: int) -> Ready:
        """Ask to leave the view for an operator, and keep asking while they contact the others."""
        self.state.suspect_until_ns = now_ns + exit_view.OPERATOR_NS
        return self._suspect(self.state.primary, now_ns)

    def on_message(self, slot: int, message: AnyMessage, now_ns: int) -> Ready:
        """Handle a message from the peer in `slot`."""
        state = self.state
        if state.is_steady and message.view == state.view and message.epoch == state.epoch:
            ready = Ready(is_routine=True)
            if type(message) is Prepare and slot == state.primary:
                backup.accept(state, slot, message, now_ns, ready)
                return ready if state.is_steady else self.full_check(ready, now_ns)
            if type(message) is PrepareOk and self._is_plain_ack(slot, message):
                normal.count_ack(state, slot, message.durable)
                return ready
        return self._on_other_message(slot, message, now_ns)

    def _is_plain_ack(self, slot: int, message: PrepareOk) -> bool:
        """Return whether the only new information in an ack is its sender's durable position."""
        state = self.state
        return (
            0 < message.echo_ns <= state.heard_ns.get(slot, 0)
            and message.checkpoint == state.checkpoints.reported.get(slot)
            and message.has_room == (slot in state.ready_to_lead)
            and slot not in state.strangers
            and state.is_primary
        )

    def _on_other_message(self, slot: int, message: AnyMessage, now_ns: int) -> Ready:
        ready = Ready()
        state = self.state
        if state.status in _DEAF:
            return ready
        if isinstance(message, Ping):
            return ready  # Only the node cares that it has arrived (GN-22).
        if message.epoch != state.epoch and not isinstance(message, _OF_ANYBODY):
            epochs.on_other_epoch(state, slot, message, now_ns, ready)
            return self.full_check(ready, now_ns)
        if slot >= state.member_count and not isinstance(message, _OF_GUESTS):
            return ready  # A non-voter is no member, so it must not count towards a quorum (M-8).
        if slot in state.strangers and isinstance(message, PrepareOk | DoViewChange):
            rollback_detection.remind(state, [slot], ready)
            return ready
        if message.view > state.view and not self._on_later_view(slot, message, now_ns, ready):
            return ready
        try:
            self._dispatch(slot, message, now_ns, ready)
        except rollback_detection.RollbackDetected as fault:
            return self.full_check(rollback_detection.bar_replica(state, fault), now_ns)
        return self.full_check(ready, now_ns)

    def _on_later_view(self, slot: int, message: AnyMessage, now_ns: int, ready: Ready) -> bool:
        """React to a message of a later view. Return whether to dispatch it as well (V-2).

        This never changes the log or enters status normal. Both need the log of that view.
        """
        state = self.state
        if isinstance(message, DoViewChange):
            return True
        if isinstance(message, StartView | ExitView):
            # A sender of ExitView is in that view, so enter it too. Otherwise a member that missed
            # the view could never help to leave it after its primary has failed.
            view_change.enter(state, message.view, now_ns, ready)
            return True
        if isinstance(message, GetBatches | Batches | CheckpointMessage | _OF_ANYBODY):
            return True  # These do not depend on the view.
        # Heartbeats bypass the rate limit, which a replica that fetches an old view's log uses up.
        if isinstance(message, Commit) or (isinstance(message, Prepare) and may_ask(state, now_ns)):
            log_install.request_view(state, slot, message.view, ready)
        return False

    def _dispatch(self, slot: int, message: AnyMessage, now_ns: int, ready: Ready) -> None:
        state = self.state
        match message:
            case Prepare():
                backup.on_prepare(state, message, now_ns, ready)
            case PrepareOk():
                normal.on_prepare_ok(state, slot, message, now_ns)
            case Commit():
                backup.on_commit(state, message, now_ns, ready)
            case ExitView():
                self._on_exit_view(slot, message, now_ns, ready)
            case DoViewChange():
                view_change.on_do_view_change(state, slot, message, now_ns, ready)
            case StartView():
                log_install.on_start_view(state, slot, message, now_ns, ready)
            case GetView():
                log_install.on_get_view(state, slot, message, ready)
            case GetLog():
                catch_up.on_get_log(state, slot, message, ready)
            case LogRange():
                catch_up.on_log_range(state, message, now_ns, ready)
            case GetBatches():
                catch_up.on_get_batches(state, slot, message, ready)
            case Batches():
                if catch_up.on_batches(state, message, ready):
                    log_install.continue_install(state, now_ns, ready)
            case Reminder():
                rollback_detection.on_reminder(state, slot, message, ready)
            case Introduction():
                rollback_detection.on_introduction(state, slot, message, ready)
            case Offer() | GetManifest() | Manifest() | GetChunk() | Chunk():
                dispatch.on_message(state, slot, message, ready)
            case EpochBegun():
                pass  # This replica is in that epoch already.
            case Ping():
                pass  # Only the node uses it, to know that the connection works.

    def _on_exit_view(self, slot: int, message: ExitView, now_ns: int, ready: Ready) -> None:
        state = self.state
        if message.view < state.view and state.is_normal and state.is_primary:
            log_install.send_start_view(state, [slot], ready)
        elif exit_view.on_exit_view(state, slot, message, now_ns):
            view_change.enter(state, state.view + 1, now_ns, ready)

    def full_check(self, ready: Ready, now_ns: int) -> Ready:
        """Let every sub-protocol do what the last input has made possible, and check the state."""
        ready.is_routine = self.state.is_steady = False
        if self.state.status is ReplicaStatus.BARRED:
            return ready
        epochs.begin_if_committed(self.state, now_ns, ready)
        dispatch.advance_checkpoints(self.state, now_ns, ready)
        view_change.continue_view_change(self.state, now_ns, ready)
        reads.confirm(self.state, now_ns, ready)
        self.state.check()
        self.state.is_steady = steady_state.is_steady(self.state)
        if ready.messages:
            ready.messages[:] = [
                (slot, message)
                for slot, message in ready.messages
                if resend_limit.may_send(self.state, slot, message, now_ns)
            ]
        for _, message in ready.messages:
            is_question = isinstance(message, GetView)
            assert is_question or message.view <= self.state.saved_view, "unsaved view (G-1)"
        return ready
