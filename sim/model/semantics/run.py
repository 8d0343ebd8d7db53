"""The rules for the events of one run."""

from __future__ import annotations

from itertools import takewhile
from typing import TYPE_CHECKING, Any, Final

from sim.model.interpreter import is_valid
from sim.model.semantics.code import CATCH_UP, TIMERS, ModelHost, Operation
from sim.model.semantics.control import Control
from sim.model.semantics.events import (
    AttemptFailed,
    Called,
    CancelDelivered,
    ChildLinked,
    Closed,
    Configured,
    Controlled,
    CopyEnded,
    Crashed,
    Debounced,
    Delivered,
    Event,
    Finished,
    Heartbeat,
    Patched,
    Queued,
    Reset,
    Result,
    Signalled,
    Started,
    UpdateAccepted,
    UpdateRefused,
    UpdateRequested,
    require,
)
from sim.model.semantics.outcomes import check_completion, check_failed_attempt, check_step
from sim.model.semantics.resets import check_copied, check_copy, check_fork

if TYPE_CHECKING:
    from sim.model.semantics.events import StepCall

GRACE_US: Final = 30_000_000
"""How long a run whose code has ended waits for its steps with effects."""


class RunModel:
    """One run. `apply` takes its events in the order of the log, and raises `Mismatch`."""

    def __init__(
        self,
        started: Started,
        events: list[Event],
        step_calls: list[StepCall],
        *,
        is_on_worker: bool,
    ) -> None:
        """`events` are all events of the run, and `step_calls` all calls of the seed."""
        self.key = started.run
        self.workflow_id, _, ordinal = started.run.rpartition("/")
        self.ordinal = int(ordinal)
        self.started = started
        self.closed: Closed | None = None
        self.previous: RunModel | None = None
        """The run that this one continues, or that it was reset from."""
        self.source: RunModel | None = None
        """For a fork, the run of another ID that it copies. The two form no chain."""
        self.reset: Reset | None = None
        self.copy_end: CopyEnded | None = None
        self.patches: list[Patched] = []
        self.crashes: list[Crashed] = []
        self.known: set[str] = set()
        """The IDs of the signals and the names of the updates in the chain's earlier runs."""
        self.next: RunModel | None = None
        self.signals: dict[str, Signalled] = {}
        """All signals that the run accepted, by ID."""
        self.new_signals: list[Signalled] = []
        """The signals that the run did not inherit."""
        self.unread: list[Signalled] = []
        self.inherited: list[Signalled] = []
        """The signals of the previous run that this run has yet to record."""
        self.operations: dict[int, Operation] = {}
        self.updates: dict[int, UpdateAccepted] = {}
        self.update_ends: dict[str, Finished | UpdateRefused] = {}
        """The recorded outcome of each update, by name."""
        self.requested: list[str] = []
        """The updates that are durable, but not validated yet."""
        self.finishing_index: int | None = None
        """The index of the turn in which the main task ended."""
        self.ended_index: int | None = None
        """The index of the turn after which no code is left, unless the run continues as new."""
        self.has_own_turn = False
        """Whether the code has taken a turn that is no copy."""
        self.deferring_index: int | None = None
        """The index of the turn from which the code leaves updates to the next run."""
        self.states: list[tuple[int, dict[str, Any]]] = []
        """Each state of the code, with the index from which it is durable."""
        self.host = ModelHost(
            started,
            self._outcome_of,
            self._buffered_signal,
            self.unread,
            is_on_worker=is_on_worker,
        )
        self.control = Control()
        self.events = events
        self._step_calls = step_calls
        self._ended_us = self._handler_count = 0
        self.host.turn()
        self.first_state = dict(self.host.interpreter.state)

    def apply(self, event: Event) -> None:
        """Check an event and update the run."""
        require(self.closed is None, "the run has already ended")
        if event.is_copy:
            check_copied(*self._source(), event)
        match event:
            case CopyEnded():
                (check_fork if self.source else check_copy)(*self._source(), self)
                self.copy_end = event
            case Crashed():
                self.crashes.append(event)
            case Called():
                self._on_called(event)
            case AttemptFailed():
                self._on_attempt_failed(event)
            case UpdateRequested():
                self.requested.append(event.name)
            case UpdateRefused():
                self._on_update_refused(event)
            case UpdateAccepted():
                self._on_update_accepted(event)
            case Finished() if event.position in self.updates:
                self._on_update_finished(event)
            case Delivered() if event.position in self.updates:
                pass
            case Finished():
                self._on_finished(event)
            case Delivered():
                self._on_delivered(event)
            case Heartbeat():
                self.operations[event.position].heartbeats.append(event)
            case ChildLinked():
                require(self.operations[event.position].link is None, "the child is linked twice")
                self.operations[event.position].link = event
            case Patched():
                self._on_patched(event)
            case Configured():
                self.control.options = event
            case Queued() | Debounced():
                self._on_waiting(event)
            case Controlled():
                self.control.apply(event)
            case CancelDelivered():
                self._on_cancel_delivered(event)
            case Signalled():
                self._on_signalled(event)
            case Closed():
                self._on_closed(event)
            case _:
                raise AssertionError(f"the model has no rule for {event}")

    def _on_waiting(self, event: Queued | Debounced) -> None:
        if isinstance(event, Queued):
            self.control.move_in_queue(event)
        elif not event.is_next:
            has_input = self.states or self.previous or self.source
            require(not has_input, "the input is replaced, although code may have seen it")
            self.control.move_start(event)

    def continue_from(self, previous: RunModel) -> None:
        """Make this run the successor of one that has continued as new."""
        assert previous.host.ending is not None
        require(self.started.program == previous.host.ending[1].value, "the run has another input")
        previous.next, self.previous = self, previous
        self.inherited = list(previous.unread)
        read = set(previous.signals) - {signal.signal_id for signal in previous.unread}
        self.known = previous.known | read | {update.name for update in previous.updates.values()}

    def reset_from(self, previous: RunModel, reset: Reset) -> None:
        """Make this run the successor of one that was reset or retried."""
        require(self.started.program == previous.started.program, "the run has another input")
        previous.next, self.previous = self, previous
        self.reset, self.known = reset, previous.known
        self.control.reset_us = reset.at_us

    def fork_from(self, source: RunModel, reset: Reset) -> None:
        """Make this run a fork. Nothing changes for its source, which may get a new input later."""
        replaced = (one for one in source.events if isinstance(one, Debounced) and not one.is_next)
        earlier = [source.started.name, *(one.name for one in replaced)][:-1]
        is_same = self.started.program == source.started.program or self.started.name in earlier
        require(is_same, "the run has another input")
        require(not self.started.parent, "a fork has a parent")
        self.source, self.reset = source, reset
        self.control.reset_us = reset.at_us

    @property
    def has_bug(self) -> bool:
        """Whether the first release would hold the run."""
        return any(instruction["do"] == "bug" for instruction in self.started.program)

    def _source(self) -> tuple[RunModel, Reset]:
        source = self.source or self.previous
        assert source is not None
        assert self.reset is not None, "only a reset copies events"
        return source, self.reset

    def key_of(self, position: int) -> str:
        """Return the idempotency key of a step. Only a reset gives new keys to old positions."""
        if self.previous and self.reset and (self.reset.is_retry or position < self.reset.position):
            return self.previous.key_of(position)
        return f"{self.key}/{position}"

    def original_of(self, op: Operation) -> tuple[RunModel, Operation]:
        """Return the run that has made a call, and its operation. Resets may have copied it."""
        source = self.source or self.previous
        if source and self.reset and op.position < self.reset.position:
            return source.original_of(source.operations.get(op.position, op))
        return self, op

    def is_open_at(self, index: int) -> bool:
        """Return whether the chain is open as far as this run goes. A successor leaves no gap."""
        closed = self.closed
        if closed is None or closed.index > index:
            return True
        return closed.status == "continued" or closed.reason == "reset"

    def ends_of_link(self, op: Operation) -> list[Closed]:
        """Return the ends at which the child of an operation gets its close policy.

        There are several if a closed run is reset, and the new run takes the child over.
        """
        ends: list[Closed] = []
        run: RunModel | None = self
        has_call = True
        while run is not None and run.closed is not None:
            reset = run.next and run.next.reset
            is_kept = run.next is not None and (run.next.copy_end is not None or not reset)
            is_kept &= not (reset and has_call and op.position >= reset.position)
            if not (is_kept and run.is_open_at(run.closed.index)):
                ends.append(run.closed)
            has_call &= bool(reset)
            run = run.next if is_kept else None
        return ends

    def status_at(self, index: int) -> str:
        """Return the status of the run when so many records were durable."""
        return self.closed.status if self.closed and self.closed.index <= index else "running"

    def _outcome_of(self, name: str) -> Result | None:
        """Look ahead for the outcome of an operation. It is checked when its event comes."""
        if any(isinstance(e, Patched) and f"patch {e.name}" == name for e in self.events):
            return Result(True)
        positions = {e.position for e in self.events if isinstance(e, Called) and e.name == name}
        ends = (e for e in self.events if isinstance(e, Finished) and e.position in positions)
        return next((event.result for event in ends), None)

    def _buffered_signal(self, unrecorded: int) -> tuple[str, str] | None:
        """Look ahead for a signal that a handler gets at once. `_turn` checks that choice."""
        position = len(self.operations) + len(self.updates) + unrecorded + 1
        at = [e for e in self.events if isinstance(e, Called | Finished) and e.position == position]
        match at:
            case [Called(name=name), Finished(result=result)] if name.endswith(" buffered"):
                return name.split()[1], result.value
            case _:
                return None

    def _on_code_event(self, event: Event) -> None:
        """Check an event that only a turn records. The first such event ends the first turn."""
        if not event.is_copy:
            is_ready = not self.inherited and (self.copy_end or not self.reset)
            require(is_ready, "the code runs before the run has all that it inherits")
            self.control.require_may_advance(event.at_us)
            self.has_own_turn = True
            is_late = not self.states and isinstance(event, Called) and self._may_end_unbegun()
            require(not is_late or self.signals, "the code begins after its cancellation")
        if not self.states:
            self._turn(event)

    def _may_end_unbegun(self) -> bool:
        """Return whether a cancellation has come before the code, with no earlier work to undo."""
        is_successor = self.previous is not None and self.reset is None
        return not self.states and not is_successor and self.control.cancellation() is not None

    def _turn(self, event: Event) -> None:
        host = self.host
        host.turn()
        self.states.append((event.index, dict(host.interpreter.state)))
        if host.is_finishing:
            self.finishing_index = self.finishing_index or event.index
        if len(host.signal_handlers) > self._handler_count:
            self._handler_count = len(host.signal_handlers)
            self._check_buffered_signals()
        if host.ending is not None and host.ending[0] != "continued":
            self.ended_index = self.ended_index or event.index
        if host.is_deferring:
            self.deferring_index = self.deferring_index or event.index
        if host.ending is not None:
            self._ended_us = self._ended_us or event.at_us
            if host.ending[0] not in ("completed", "continued"):
                for op in host.pending:
                    op.is_cancel_requested |= op.kind == "step"
        for op in (*host.pending, *host.unrecorded):
            if op.is_cancel_requested and op.cancelled_index is None:
                op.cancelled_index = event.index

    def _require_calls_recorded(self) -> None:
        names = [op.name for op in self.host.unrecorded] + self.host.patches
        require(not names, f"the code should have called {names}")
        ended = [self.updates[at].name for at, task in self.host.handlers.items() if task.is_done]
        require(not ended, f"the handlers of {ended} have ended, and their results are missing")

    def _require_next_position(self, position: int) -> None:
        count = len(self.operations) + len(self.updates)
        require(position == count + 1, "a position is skipped or repeated")

    # ------------------------------------------------------------ operations

    def _on_called(self, event: Called) -> None:
        self._on_code_event(event)
        self._require_next_position(event.position)
        if event.name.endswith(" handled"):
            self._on_signal_handled(event.name.split()[1])
        unrecorded = self.host.unrecorded
        found = [op for op in unrecorded if op.name == event.name]
        require(found, f"the code should call only {[op.name for op in unrecorded]}")
        unrecorded.remove(found[0])
        op = self.operations[event.position] = found[0]
        op.position, op.called_us, op.due_us = event.position, event.at_us, event.due_us
        op.called_index, op.is_copy = event.index, event.is_copy

    def _on_patched(self, event: Patched) -> None:
        self._on_code_event(event)
        if any(marker.is_copy and marker.name == event.name for marker in self.patches):
            return  # A reset to position 1 copies the marker, and the first turn records it again.
        require(event.name in self.host.patches, "the code does not ask for this patch here")
        self.host.patches.remove(event.name)
        self.patches.append(event)

    def _on_attempt_failed(self, event: AttemptFailed) -> None:
        op = self.operations[event.position]
        if not event.is_copy:
            check_failed_attempt(op, event)
        op.failed_attempts = event.attempt

    def calls_of(self, op: Operation) -> list[StepCall]:
        """Return the calls of a step's function.

        A crash may undo a read-only step, and another step then takes its position and its key.
        """
        key, label = f"{self.key}/{op.position}", op.details["label"]
        if op.details["plan"]["kind"] == "remote":  # A step worker knows only the idempotency key.
            named = self.key_of(op.position), label
            return [call for call in self._step_calls if (call.key, call.label) == named]
        return [call for call in self._step_calls if (call.operation, call.label) == (key, label)]

    def _on_finished(self, event: Finished) -> None:
        op = self.operations[event.position]
        require(op.end is None, f"{op.name} has a second outcome")
        op.end = event
        if op.name.endswith(" buffered"):
            require(self.unread and self.unread.pop(0).value == op.value, "it is not the oldest")
        elif op.kind == "wait" and not event.result.error:
            self._read_signal(op, event.result.value)
        elif event.is_copy:
            return
        elif op.kind == "step":
            check_step(op, event, self.calls_of(op))
        elif op.kind == "completion":
            check_completion(op, event)
        elif op.kind in TIMERS and op.name != CATCH_UP:
            self._check_timer(op, event)

    def _on_delivered(self, event: Delivered) -> None:
        op = self.operations[event.position]
        if op.details.get("is_immediate"):
            return
        self._on_code_event(event)
        self._require_calls_recorded()
        require(op in self.host.pending, f"{op.name} is delivered, but no longer pending")
        is_signal = op.kind == "wait" and op.end is not None and not op.end.result.error
        if op.name == CATCH_UP:
            older = [one.value for one in self._deliverable() if one in op.older_signals]
            require(event.is_copy or not older, f"a race does not wait for the signals {older}")
        else:
            op.older_signals = list(self.unread)
        handled = [] if is_signal or event.is_copy or op.name == CATCH_UP else self._handled()
        require(not handled, f"{op.name} overtakes signals that have a handler: {handled}")
        assert op.end is not None
        op.deliver(op.end.result)
        self._turn(event)

    def _check_timer(self, op: Operation, event: Finished) -> None:
        """Timers fire in the order of their due times, and after the messages that came earlier."""
        require(event.at_us >= op.due_us, f"{op.name} ends before it is due")
        require(event.result.error == ("" if op.kind == "timer" else "TimeoutError"), "bad outcome")
        for other in self.host.pending:
            is_earlier = (other.due_us, other.position) < (op.due_us, op.position)
            if other.kind in TIMERS and other.end is None:
                require(not is_earlier, f"{op.name} overtakes {other.name}, which is due earlier")
        for signal in self._deliverable():
            waited_us = min((wait.called_us for wait in self._waits_for(signal.name)), default=0)
            is_later = max(signal.at_us, waited_us) >= op.due_us
            require(is_later, f"{op.name} overtakes the signal {signal.value!r}")
        control = self.control
        if (cancel := self._deliverable_cancellation()) is not None:
            require(cancel.at_us >= op.due_us, f"{op.name} overtakes the cancellation")
        if control.deadline_us and not control.first("time_out"):
            require(control.deadline_us >= op.due_us, f"{op.name} overtakes the time limit")

    # ------------------------------------------------------------ cancellation

    def _deliverable_cancellation(self) -> Controlled | None:
        """Return the pending cancellation, unless the code has ended or is continuing."""
        if self.control.is_cancel_delivered or self.host.ending or self.host.is_continuing:
            return None
        return self.control.cancellation()

    def _on_cancel_delivered(self, event: CancelDelivered) -> None:
        self._on_code_event(event)
        self._require_calls_recorded()
        cancel = self._deliverable_cancellation()
        require(cancel, "the code gets a cancellation that is not due")
        assert cancel is not None
        self.control.is_cancel_delivered = True
        self.host.cancel(is_time_limit=cancel.action == "time_out")
        self._turn(event)

    # ------------------------------------------------------------ signals

    def _on_signalled(self, event: Signalled) -> None:
        is_known = event.signal_id in self.signals or event.signal_id in self.known
        require(not is_known, "the chain has this signal already")
        if self.inherited:
            expected = self.inherited.pop(0).value
            require(event.value == expected, f"the run should inherit {expected!r} next")
        elif not event.is_copy:
            self.new_signals.append(event)
        self.signals[event.signal_id] = event
        self.unread.append(event)

    def _waits_for(self, signal: str) -> list[Operation]:
        return [op for op in self.host.pending if op.details.get("signal") == signal]

    def _deliverable(self) -> list[Signalled]:
        """Return the unread signals that the code may get next, oldest first."""
        if self.host.is_continuing:
            return []
        return self._handled() or [one for one in self.unread if self._waits_for(one.name)]

    def _handled(self) -> list[Signalled]:
        return [signal for signal in self.unread if self.host.has_handler(signal.name)]

    def has_reader(self, signal: str) -> bool:
        """Return whether the code waits for a signal of this name, or has a handler for it."""
        return self.host.has_handler(signal) or bool(self._waits_for(signal))

    def _on_signal_handled(self, signal: str) -> None:
        self._require_calls_recorded()
        require(self.host.has_handler(signal), "no handler can get the signal")
        require(not self._waits_for(signal), "a wait should get the signal before the handler")
        self.host.handle(signal)

    def _check_buffered_signals(self) -> None:
        """New handlers get the oldest signals at once, up to the first that has no handler.

        A reset may cut such a turn short, and the signals then get turns of their own.
        """
        handlers = self.host.signal_handlers
        due = [one.value for one in takewhile(lambda one: one.name in handlers, self.unread)]
        got = [op.value for op in self.host.unrecorded if op.name.endswith(" buffered")]
        is_complete = got[: len(due)] == due  # In this turn, the run may have signalled itself.
        require(is_complete or self.reset, f"the new handlers should get {due} at once, not {got}")

    def _read_signal(self, op: Operation, value: str) -> None:
        """The oldest signal that has a wait goes to the oldest wait of its name."""
        deliverable = self._deliverable()
        require(deliverable, f"{op.name} receives {value!r}, but no signal is deliverable")
        signal = deliverable[0]
        require(signal.value == value, f"{value!r} is read before {signal.value!r}")
        oldest = min(self._waits_for(signal.name), key=lambda wait: wait.position)
        require(op is oldest, f"{value!r} should go to {oldest.name}")
        self.unread.remove(signal)

    # ------------------------------------------------------------ updates

    def _on_update_accepted(self, event: UpdateAccepted) -> None:
        self._on_code_event(event)
        self._require_calls_recorded()
        self._require_next_position(event.position)
        host = self.host
        require(not (host.is_finishing or host.is_continuing), "a finishing run accepts an update")
        require(not host.is_deferring, "the run accepts an update that it should leave to the next")
        require(is_valid(event.update, host.interpreter.state), "the validator rejects the update")
        accepted = self.known | {update.name for update in self.updates.values()}
        require(event.name not in accepted, "an accepted update runs a second time")
        require(event.name not in self.update_ends, "the update was refused before")
        if event.name in self.requested:
            self.requested.remove(event.name)
        self.updates[event.position] = event
        host.accept(event.position, event.update)
        self._turn(event)

    def _on_update_refused(self, event: UpdateRefused) -> None:
        require(event.name in self.requested, "the update is not waiting for validation")
        self.requested.remove(event.name)
        self.update_ends[event.name] = event

    def _on_update_finished(self, event: Finished) -> None:
        handler = self.host.handlers.pop(event.position, None)
        require(handler and handler.is_done, "the handler is still running, or has ended before")
        assert handler is not None
        if handler.cancelled():
            require(event.result.error, "the handler was cancelled")
        else:
            expected = Result(handler.value, type(handler.error).__name__ if handler.error else "")
            require(event.result == expected, f"the handler ends with {expected}")
        self.update_ends[self.updates[event.position].name] = event

    # ------------------------------------------------------------ the end

    def _on_closed(self, event: Closed) -> None:
        self.closed = event
        control = self.control
        if event.status == "terminated":
            return
        if event.status == "timed_out" and control.is_past_grace(event.at_us):
            return
        if control.needs_slot():
            is_cancelled = event.status == "cancelled" and control.cancellation()
            is_late = event.status == "timed_out" and control.has_waited_too_long(event.at_us)
            require(is_cancelled or is_late, "nothing ends the run's wait in its queue")
            return
        if self._may_end_unbegun() and event.status in self._end_statuses("cancelled"):
            return
        self._on_code_event(event)
        self._require_calls_recorded()
        ending = self.host.ending
        require(ending, f"the code still waits for {[op.name for op in self.host.pending]}")
        assert ending is not None
        status, result = ending
        require(event.status in self._end_statuses(status), f"the code ends as {status}")
        if status in ("completed", "failed"):
            require(event.result == result, f"the run should end with {result}")
        outbox = (
            op for op in self.operations.values() if op.kind in ("message", "cancel", "child")
        )
        unsent = [op.name for op in outbox if not (op.end or op.link)]
        require(not unsent, f"the run ends before it has sent {unsent}")
        running = [op.name for op in self.host.pending if op.blocks_close]
        running += ["the cleanup of its tasks"] * self.host.is_cancelling_tasks
        has_child = any(name.startswith("child") for name in running)
        is_limited = status != "cancelled" and not has_child
        is_past_grace = is_limited and event.at_us >= self._ended_us + GRACE_US
        require(not running or is_past_grace, f"the run must wait for {running}")

    def _end_statuses(self, status: str) -> list[str]:
        """Return the statuses with which a run may close whose code has ended with `status`."""
        cancel = self.control.cancellation()
        if status == "cancelled" and cancel and cancel.action == "time_out":
            return ["timed_out"]
        if status == "continued" and self.control.first("time_out"):
            # A successor could still clean up, unless the code has had that chance.
            return ["timed_out"] if self.control.is_cancel_delivered else ["timed_out", status]
        return [status]
