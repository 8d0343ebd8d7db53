"""One member of a group: which sub-protocol an input belongs to. Decides nothing itself.

Every method takes one input and the time, and returns what is owed. The driver reports the
outcome of each duty by the method named in `fusee.vr.ready`; a failed one stops the replica
(S-8), which has no method for that.

An input ends with `look`, which asks every sub-protocol whether it has work now. While the
replica is steady, the inputs of the normal case skip that (`fusee.vr.steady`).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.log.batch import BatchKind
from fusee.vr import (
    backup,
    catch_up,
    checkpointing,
    checkpoints,
    deadlines,
    epochs,
    installing,
    learning,
    leaving,
    mending,
    normal,
    pacing,
    reads,
    remembering,
    staging,
    steady,
    view_change,
    writing,
)
from fusee.vr.asking import may_ask
from fusee.vr.messages import (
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
    Prepare,
    PrepareOk,
    Reminder,
    StartView,
)
from fusee.vr.promises import on_saved
from fusee.vr.ready import Duty, Install, Keep, ReadLog, Ready, Rewrite, Save, Stage, Write
from fusee.vr.restart import on_member_recovered
from fusee.vr.state import ReplicaStatus

if TYPE_CHECKING:
    from collections.abc import Sequence

    from fusee.log.batch import Batch
    from fusee.log.superblock import BatchId, Member
    from fusee.vr.choice import Undecided
    from fusee.vr.messages import AnyMessage
    from fusee.vr.state import ReplicaState
    from fusee.vr.store_duties import StoreOutcome

_DEAF = ReplicaStatus.RECOVERING, ReplicaStatus.BARRED
_OF_ANYBODY = Reminder | Introduction
"""What is true of a member's directory, whatever epoch or view it is said in."""
_OF_GUESTS = (
    PrepareOk | GetView | GetLog | LogRange | GetBatches | Batches | CheckpointMessage | _OF_ANYBODY
)
"""What is heard of who is no member: questions, answers to ours, and how far a learner is."""


class Replica:
    """A state and its inputs."""

    __slots__ = ("state",)

    def __init__(self, state: ReplicaState) -> None:
        self.state = state

    def on_recovered(self, now_ns: int) -> Ready:
        """The log has been read."""
        ready = Ready()
        on_member_recovered(self.state, now_ns, ready)
        return self.look(ready, now_ns)

    # ------------------------------------------------------------ outcomes of duties

    def on_saved(self, saved: Save, now_ns: int) -> Ready:
        """The superblock holds what was asked for."""
        ready = Ready()
        if on_saved(self.state, saved, ready):
            installing.on_promised(self.state, now_ns, ready)
        return self.look(ready, now_ns)

    def on_written(self, written: Write, now_ns: int) -> Ready:
        """Batches are durable."""
        state = self.state
        ready = Ready(is_routine=state.is_steady)
        normal.after_write(state, ready, has_moved=writing.on_completed(state, written))
        return ready if state.is_steady else self.look(ready, now_ns)

    def on_rewritten(self, rewritten: Rewrite, now_ns: int) -> Ready:
        """A damaged batch is durable again."""
        ready = Ready()
        has_moved = writing.on_rewritten(self.state, rewritten.batch, rewritten.log_gen)
        normal.after_write(self.state, ready, has_moved=has_moved)
        return self.look(ready, now_ns)

    def on_installed(self, installed: Install, now_ns: int) -> Ready:
        """A bracket is durable."""
        ready = Ready()
        installing.on_installed(self.state, installed, ready)
        return self.look(ready, now_ns)

    def on_staged(self, stage: Stage, now_ns: int) -> Ready:
        """Decided batches lie beside the log."""
        ready = Ready()
        staging.on_staged(self.state, stage, now_ns)
        return self.look(ready, now_ns)

    def on_read(self, read: ReadLog, batches: Sequence[Batch], now_ns: int) -> Ready:
        """The disk has been read for another member."""
        ready = Ready()
        catch_up.on_read(self.state, read, batches, ready)
        return self.look(ready, now_ns)

    def on_kept(self, kept: Keep, now_ns: int) -> Ready:
        """The superblock names a checkpoint, and the log begins later."""
        ready = Ready()
        checkpoints.on_kept(self.state, kept, ready)
        return self.look(ready, now_ns)

    def on_store(self, outcome: StoreOutcome, now_ns: int) -> Ready:
        """The run store has come to a mark, or has done what was asked of it."""
        ready = Ready()
        checkpointing.on_store(self.state, outcome, ready)
        return self.look(ready, now_ns)

    def on_lost(self, batch: BatchId, now_ns: int) -> Ready:
        """A batch that was durable cannot be read any more; call again while that is so (H-5)."""
        ready = Ready()
        if self.state.status not in _DEAF:
            mending.on_lost(self.state, batch, ready)
        return self.look(ready, now_ns)

    def on_done(self, duty: Duty, now_ns: int) -> Ready:
        """A duty is done, whichever it was."""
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
        """Order the next batch."""
        ready = Ready(is_routine=self.state.is_steady)
        batch = normal.propose(self.state, sections, now_us, ready)
        return batch, ready

    def mark(self, now_us: int) -> tuple[Batch, Ready]:
        """Order a batch at which every run store makes a checkpoint (C-1)."""
        ready = Ready()
        batch = normal.propose(self.state, (), now_us, ready, BatchKind.CHECKPOINT_MARK)
        return batch, ready

    def wish(self, members: tuple[Member, ...], level: int = 0) -> bool:
        """Have other members, if this replica leads and nobody else wants others (M-11).

        With a `level` above the group's, raise the format level to that (K-4). It is done when
        the table of the state has the members and the level. The wish ends with the view.
        """
        state = self.state
        return state.is_normal and state.is_primary and learning.wish(state, members, level)

    def forgo(self, members: tuple[Member, ...], now_ns: int) -> Ready:
        """Wish for these members no more, unless the group decides about them already."""
        learning.forgo(self.state, members)
        return self.look(Ready(), now_ns)

    def give_up(self, batch: Undecided) -> bool:
        """Let a log end before a batch that nobody can decide about; an operator says so (V-14).

        Noted until a view begins, and of no effect where the choice is not open at this very
        batch. False if no view change is under way.
        """
        if self.state.status is not ReplicaStatus.VIEW_CHANGE:
            return False
        self.state.given_up = batch
        return True

    def may_end_epoch(self, now_ns: int) -> bool:
        """Whether `end_epoch` may be called now."""
        return epochs.may_end(self.state, now_ns)

    def end_epoch(self, now_us: int) -> tuple[Batch, Ready]:
        """Order the batch that brings the members that were wished for."""
        ready = Ready()
        return epochs.end(self.state, now_us, ready), ready

    def hand_over(self, slot: int, now_ns: int) -> Ready:
        """Let another member lead (SD-4): the next view that is its own, if this one leads."""
        ready = Ready()
        state = self.state
        if state.is_normal and state.is_primary and slot != state.slot:
            ahead = (slot - state.view) % state.member_count
            view_change.enter(state, state.view + ahead, now_ns, ready)
        return self.look(ready, now_ns)

    def read(self, token: int, now_ns: int) -> Ready | None:
        """Ask whether what this replica knows is still so; None if it does not lead.

        The token is in `Ready.confirmed` of this or a later input, or the role changes.
        """
        ready = Ready()
        return self.look(ready, now_ns) if reads.ask(self.state, token, now_ns, ready) else None

    # ------------------------------------------------------------ the others, and time

    def on_tick(self, now_ns: int, late_ns: int = 0) -> Ready:
        """Time has passed. `late_ns` is how much later than meant this is called."""
        ready = Ready()
        deadlines.on_tick(self.state, now_ns, late_ns, ready)
        return self.look(ready, now_ns)

    def on_connected(self, slot: int, now_ns: int) -> Ready:
        """Somebody can be spoken to, perhaps another process than before (RM-2)."""
        ready = Ready()
        self.state.connected.add(slot)
        if self.state.status not in _DEAF:
            self.state.announced_op = -1
            pacing.on_connected(self.state, slot)
            remembering.on_connected(self.state, slot, ready)
        return self.look(ready, now_ns)

    def on_disconnected(self, slot: int, now_ns: int) -> Ready:
        """A connection has ended: a hint that its member is dead (N-11)."""
        self.state.connected.discard(slot)
        return self._suspect(slot, now_ns)

    def _suspect(self, slot: int, now_ns: int) -> Ready:
        ready = Ready()
        state = self.state
        is_suspect = slot == state.primary and not state.is_primary
        if is_suspect and state.is_normal and leaving.would_leave(state, now_ns, ready):
            view_change.enter(state, state.view + 1, now_ns, ready)
        return self.look(ready, now_ns)

    def suspect(self, now_ns: int) -> Ready:
        """An operator takes the primary for dead, and tells others so, who may hear it later."""
        self.state.suspect_until_ns = now_ns + leaving.OPERATOR_NS
        return self._suspect(self.state.primary, now_ns)

    def on_message(self, slot: int, message: AnyMessage, now_ns: int) -> Ready:
        """A member of this group has said something."""
        state = self.state
        if state.is_steady and message.view == state.view and message.epoch == state.epoch:
            ready = Ready(is_routine=True)
            if type(message) is Prepare and slot == state.primary:
                backup.accept(state, slot, message, now_ns, ready)
                return ready if state.is_steady else self.look(ready, now_ns)
            if type(message) is PrepareOk and self._is_plain_ack(slot, message):
                normal.count_ack(state, slot, message.durable)
                return ready
        return self._on_other_message(slot, message, now_ns)

    def _is_plain_ack(self, slot: int, message: PrepareOk) -> bool:
        """Return whether an ack tells this primary nothing new but how far its sender's disk is."""
        state = self.state
        return (
            0 < message.echo_ns <= state.heard_ns.get(slot, 0)
            and message.checkpoint == state.checkpoints.reported.get(slot)
            and message.has_room == (slot in state.roomy)
            and slot not in state.strangers
            and state.is_primary
        )

    def _on_other_message(self, slot: int, message: AnyMessage, now_ns: int) -> Ready:
        ready = Ready()
        state = self.state
        if state.status in _DEAF:
            return ready
        if message.epoch != state.epoch and not isinstance(message, _OF_ANYBODY):
            epochs.on_other_epoch(state, slot, message, now_ns, ready)
            return self.look(ready, now_ns)
        if slot >= state.member_count and not isinstance(message, _OF_GUESTS):
            return ready  # M-8: it has no say.
        if slot in state.strangers and isinstance(message, PrepareOk | DoViewChange):
            remembering.remind(state, [slot], ready)
            return ready
        if message.view > state.view and not self._is_ahead(slot, message, now_ns, ready):
            return ready
        try:
            self._dispatch(slot, message, now_ns, ready)
        except remembering.SetBack as fault:
            return self.look(remembering.resign(state, fault), now_ns)
        return self.look(ready, now_ns)

    def _is_ahead(self, slot: int, message: AnyMessage, now_ns: int, ready: Ready) -> bool:
        """Hear of a later view (V-2); return whether the message is still to be handled.

        Never jump to normal, and never touch the log: only the log of that view will do.
        """
        state = self.state
        if isinstance(message, DoViewChange):
            return True
        if isinstance(message, StartView | ExitView):
            # Who asks to leave a view is in it. Without this a member that missed the view
            # would never help to leave it, though its primary is gone.
            view_change.enter(state, message.view, now_ns, ready)
            return True
        if isinstance(message, GetBatches | Batches | CheckpointMessage | _OF_ANYBODY):
            return True  # Bodies prove themselves.
        # A heartbeat always: who still fetches the log of an old view uses up every turn to ask.
        if isinstance(message, Commit) or (isinstance(message, Prepare) and may_ask(state, now_ns)):
            installing.ask_view(state, slot, message.view, ready)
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
                installing.on_start_view(state, slot, message, now_ns, ready)
            case GetView():
                installing.on_get_view(state, slot, message, ready)
            case GetLog():
                catch_up.on_get_log(state, slot, message, ready)
            case LogRange():
                catch_up.on_log_range(state, message, now_ns, ready)
            case GetBatches():
                catch_up.on_get_batches(state, slot, message, ready)
            case Batches():
                if catch_up.on_batches(state, message, ready):
                    installing.go_on(state, now_ns, ready)
            case Reminder():
                remembering.on_reminder(state, slot, message, ready)
            case Introduction():
                remembering.on_introduction(state, slot, message, ready)
            case Offer() | GetManifest() | Manifest() | GetChunk() | Chunk():
                checkpointing.on_message(state, slot, message, ready)
            case EpochBegun():
                pass  # This replica has learned of it meanwhile.

    def _on_exit_view(self, slot: int, message: ExitView, now_ns: int, ready: Ready) -> None:
        state = self.state
        if message.view < state.view and state.is_normal and state.is_primary:
            installing.start_others(state, [slot], ready)
        elif leaving.on_exit_view(state, slot, message, now_ns):
            view_change.enter(state, state.view + 1, now_ns, ready)

    def look(self, ready: Ready, now_ns: int) -> Ready:
        """Let every sub-protocol do what the last input has made possible, and check the state."""
        ready.is_routine = self.state.is_steady = False
        if self.state.status is ReplicaStatus.BARRED:
            return ready
        epochs.turn(self.state, now_ns, ready)
        checkpointing.look(self.state, now_ns, ready)
        view_change.on_nothing_under_way(self.state, now_ns, ready)
        reads.confirm(self.state, now_ns, ready)
        self.state.check()
        self.state.is_steady = steady.is_steady(self.state)
        if ready.messages:
            ready.messages[:] = [
                (slot, message)
                for slot, message in ready.messages
                if pacing.may_send(self.state, slot, message, now_ns)
            ]
        for _, message in ready.messages:
            is_question = isinstance(message, GetView)
            assert is_question or message.view <= self.state.saved_view, "G-1: not durable yet"
        return ready
