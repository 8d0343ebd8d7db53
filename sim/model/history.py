"""Translate the durable records into the model's events. Only this module knows both."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

from fusee.engine.runs.journal_copy import NOT_COPIED
from fusee.record import kinds
from fusee.record.kinds import OpKind, Outcome, Status
from fusee.values.failure.brief import describe_failure
from sim.model.semantics import events
from sim.model.semantics.events import Result

if TYPE_CHECKING:
    from collections.abc import Iterator

    from sim.checkers.facts import Facts

Head = tuple[str, int, range, int, bool]
"""The fields that all events have."""
WORKFLOW = "perform"
_COPIED_ACTIONS = (kinds.Action.CANCEL, kinds.Action.TIME_OUT)


def events_of(facts: Facts) -> list[events.Event]:
    """Return the events of all durable records, in the order of the log."""
    translator = _Translator()
    found: list[events.Event] = []
    count = 0
    for records in facts.batches:
        batch = range(count, count + len(records) + 1)
        for run, record in records:
            count += 1
            if facts.started[run].workflow == WORKFLOW:  # The engine keeps runs of its own.
                found += translator.translate(run, count, batch, record)
    return found


def _value(payload: bytes) -> Result:
    value = json.loads(payload or b"null")
    return Result(value.rstrip(".") if isinstance(value, str) else value)  # Signals may be padded.


def _error(payload: bytes) -> Result:
    return Result(error=describe_failure(payload)[0].rpartition(":")[2])


def _token_use(record: kinds.Completed) -> str:
    """Return the name of the request that gave a completion its value or its error, or ""."""
    is_failure = record.outcome == Outcome.FAILURE
    text = describe_failure(record.payload)[1] if is_failure else _value(record.payload).value
    return text if isinstance(text, str) and text.startswith("complete ") else ""


class _Translator:
    def __init__(self) -> None:
        self._reset_us: dict[str, int] = {}
        self._updates: dict[str, str] = {}
        self._signals: dict[tuple[str, int], Result] = {}

        self._uncopied: dict[str, int] = {}
        """How many records the copy of a reset still lacks, by run."""
        self._in_first_group: set[str] = set()
        self._starts: dict[str, events.Started] = {}

    def translate(
        self, run: str, index: int, batch: range, record: kinds.AnyRecord
    ) -> Iterator[events.Event]:
        is_pause = isinstance(record, kinds.Controlled) and record.action == kinds.Action.PAUSE
        if isinstance(record, kinds.Queued | kinds.Debounced):  # No copy has these.
            yield self._queue_event((run, index, batch, record.at_us, False), record)
            return
        is_option = isinstance(record, kinds.Configured | kinds.UpdatesKnown)
        if not (is_option or (is_pause and record.at_us == self._reset_us.get(run))):
            self._in_first_group.discard(run)
        is_from_outside = isinstance(record, kinds.Closed | kinds.Resumed | kinds.Stalled) or (
            isinstance(record, kinds.Controlled) and record.action not in _COPIED_ACTIONS
        )
        is_inherited = run in self._in_first_group
        is_counted = bool(self._uncopied.get(run)) and not (is_inherited or is_from_outside)
        head = run, index, batch, record.at_us, is_inherited or is_counted
        yield from self._events(head, record)
        if isinstance(record, kinds.Reset):
            self._uncopied[run], self._reset_us[run] = sum(record.groups), record.at_us
            self._in_first_group.add(run)
        elif is_counted:
            self._uncopied[run] -= 1
        if self._uncopied.get(run) == 0:
            del self._uncopied[run]
            yield events.CopyEnded(*head)

    def _queue_event(self, head: Head, record: kinds.Queued | kinds.Debounced) -> events.Event:
        if isinstance(record, kinds.Queued):
            stage = kinds.QueueStage(record.stage).name.lower()
            return events.Queued(*head, stage, record.options.timeout_us)
        program, is_next = json.loads(record.input)["program"], type(record) is kinds.NextStart
        if not is_next:
            self._starts[head[0]].program = program
        return events.Debounced(*head, events.name_of_start(program), record.start_us, is_next)

    def _events(self, head: Head, record: kinds.AnyRecord) -> Iterator[events.Event]:
        """Translate the records of starts, operations and updates here, and the others below."""
        run = head[0]
        match record:
            case kinds.Started():
                program = json.loads(record.input)["program"]
                parent = record.parent and f"{record.parent.workflow_id}/{record.parent.ordinal}"
                started = events.Started(*head, program, parent or "", record.format_level, program)
                started.parent_position = record.parent.position if record.parent else 0
                yield self._starts.setdefault(run, started)
            case kinds.Scheduled(op=OpKind.UPDATE):
                update = _value(record.input).value
                yield events.UpdateAccepted(*head, record.position, update["name"], update)
            case kinds.UpdateRequested():
                name = self._updates[record.update_id] = _value(record.payload).value["name"]
                yield events.UpdateRequested(*head, name)
            case kinds.UpdateRefused():
                yield events.UpdateRefused(*head, self._updates[record.update_id])
            case kinds.Scheduled():
                yield events.Called(*head, record.position, self._name(record), record.due_us)
            case kinds.AttemptFailed():
                yield events.AttemptFailed(*head, record.position, record.attempt)
            case kinds.Completed():
                result = self._result(run, record)
                yield events.Finished(*head, record.position, result, _token_use(record))
                if record.delivered:
                    yield events.Delivered(*head, record.position)
            case kinds.Delivered(position=kinds.CANCEL_POSITION):
                yield events.CancelDelivered(*head)
            case kinds.Delivered():
                yield events.Delivered(*head, record.position)
            case _:
                yield from self._other_events(head, record)

    def _other_events(self, head: Head, record: kinds.AnyRecord) -> Iterator[events.Event]:
        match record:
            case kinds.Configured():
                times_us = record.start_us, record.deadline_us, record.grace_us, record.timeout_us
                yield events.Configured(*head, *times_us)
            case kinds.Controlled():
                action = kinds.Action(record.action).name.lower()
                yield events.Controlled(*head, action, record.reason, record.request_id)
            case kinds.Heartbeat():
                yield events.Heartbeat(*head, record.position, _value(record.details).value)
            case kinds.CompletionStarted():
                yield events.Heartbeat(*head, record.position, None)
            case kinds.ChildStarted():
                yield events.ChildLinked(*head, record.position, record.ordinal, record.is_new)
            case kinds.ChildrenInherited() | kinds.ChildEnded() | kinds.WaiterAdded():
                pass
            case kinds.ChildReopened() | kinds.ParentNotified() | kinds.StepDropped():
                pass
            case kinds.Reset():
                source = record.source_id and f"{record.source_id}/{record.source_ordinal}"
                yield events.Reset(*head, record.position, record.is_retry, record.reapply, source)
            case kinds.Resumed():
                yield events.Crashed(*head, record.crashes)
            case kinds.Stalled():
                pass  # Simulated engines blame no run, so this changes nothing.
            case kinds.BuildChanged() | kinds.ErrorSeen():
                pass  # Every build has the same code.
            case kinds.Patched():
                yield events.Patched(*head, record.patch_id)
            case kinds.SignalReceived():
                signal = self._signals[head[0], record.number] = _value(record.payload)
                yield events.Signalled(*head, record.signal_id, record.name, signal.value)
            case kinds.Closed():
                yield self._closed(head, record)
            case kinds.Continues():
                self._starts[head[0]].shares_signals = record.shared is not None
            case kinds.Parked() | kinds.Finishing() | kinds.UpdatesKnown() | kinds.SignalsKnown():
                pass
            case _:
                raise AssertionError(f"the model has no event for {record}")

    def _name(self, record: kinds.Scheduled) -> str:
        """Return the name that `semantics.code` gives the operation."""
        time_us = record.due_us - record.at_us
        match OpKind(record.op):
            case OpKind.STEP:
                return f"step {record.name}"
            case OpKind.SLEEP:
                return f"timer {time_us}"
            case OpKind.WAIT if record.flags & kinds.SCHEDULED_HANDLED:
                is_buffered = record.flags & kinds.SCHEDULED_BUFFERED
                return f"wait {record.name} {'buffered' if is_buffered else 'handled'}"
            case OpKind.WAIT:
                return f"wait {record.name} {time_us}"
            case OpKind.CHILD:
                return f"child {json.loads(record.input)['program'][0]['n']}"
            case OpKind.CANCEL:
                return f"cancel {record.target}"
            case OpKind.COMPLETION:
                return f"completion {record.name}"
            case OpKind.MESSAGE | OpKind.SEND:
                return f"message {_value(record.input).value}"
            case _:
                raise AssertionError(f"the model has no name for {record}")

    def _result(self, run: str, record: kinds.Completed) -> Result:
        match Outcome(record.outcome):
            case Outcome.SIGNAL:
                return self._signals[run, record.number]
            case Outcome.TIMED_OUT:
                return Result(error="TimeoutError")
            case Outcome.FAILURE if record.number:  # The payload is a child's own exception.
                return Result(error="WorkflowFailed")
            case Outcome.FAILURE:
                return _error(record.payload)
            case _:
                return _value(record.payload)

    def _closed(self, head: Head, record: kinds.Closed) -> events.Closed:
        status = Status(record.status)
        result = Result()
        if status is Status.COMPLETED:
            result = _value(record.payload)
        elif status is Status.FAILED:
            result = _error(record.payload)
        reason = "replaced" if record.reason == "replaced by a newer start" else record.reason
        if reason.startswith(("reset as run", "retried as run")):
            reason = "reset"
        elif reason == NOT_COPIED:
            reason = "not copied"
        return events.Closed(*head, status.name.lower(), result, reason)
