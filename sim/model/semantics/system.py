"""The rules between runs: workflow IDs, messages, and continue-as-new.

Every event that comes from outside a run must have a cause, and each cause takes effect once.
"""

from __future__ import annotations

from collections import defaultdict
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

from sim.model.semantics.events import (
    Closed,
    Controlled,
    Event,
    Finished,
    Mismatch,
    Signalled,
    Started,
    UpdateAccepted,
    require,
)
from sim.model.semantics.run import RunModel

if TYPE_CHECKING:
    from collections.abc import Iterator

    from sim.model.semantics.events import Request, StepCall

OPEN: Final = ("running", "continued")
"""The statuses at which a chain of runs is open. A successor starts as its predecessor ends."""


@contextmanager
def _about(event: Event) -> Iterator[None]:
    """Add the event to the message of a `Mismatch`."""
    try:
        yield
    except Mismatch as mismatch:
        raise Mismatch(f"{event.run}: {mismatch}; the log has {event}") from None


def newest_at(runs: list[RunModel], index: int) -> RunModel | None:
    """Return the last of these runs that existed at an index."""
    return next((run for run in reversed(runs) if run.started.index <= index), None)


def start_refusal(before: str | None, options: dict[str, str]) -> str:
    """Return why a start creates no run, or "". `before` is the status of the ID's newest run."""
    if before is None:
        return ""
    if before in OPEN:
        refusals = {"fail": "AlreadyRunning", "use_existing": "existing", "terminate_existing": ""}
        return refusals[options["on_conflict"]]
    reuse = options["reuse"]
    is_allowed = reuse == "allow" or (reuse == "allow_failed_only" and before != "completed")
    return "" if is_allowed else "AlreadyFinished"


def chain_of(run: RunModel) -> list[RunModel]:
    """Return the runs that callers see as one with this run, oldest first."""
    while run.previous is not None:
        run = run.previous
    chain = [run]
    while chain[-1].next is not None:
        chain.append(chain[-1].next)
    return chain


class SystemModel:
    """All runs of a seed."""

    def __init__(
        self, events: list[Event], requests: list[Request], step_calls: list[StepCall]
    ) -> None:
        self.runs: dict[str, RunModel] = {}
        self.by_id: dict[str, list[RunModel]] = defaultdict(list)
        self.effects: dict[str, Event] = {}
        """The event that each request caused, by the request's name."""
        self.requests = requests
        self._events = events
        self._step_calls = step_calls
        self._named = {request.name: request for request in requests}
        self._events_of: dict[str, list[Event]] = defaultdict(list)
        for event in events:
            self._events_of[event.run].append(event)
        self._sent: list[tuple[RunModel, Finished]] = []
        self._received: list[tuple[RunModel, Signalled]] = []
        """The two ends of the messages between runs."""

    def check(self) -> None:
        """Apply all events, then check what must hold at the end. Raises `Mismatch`."""
        for event in self._events:
            with _about(event):
                self._apply(event)
        self._check_messages()
        for run in self.runs.values():
            require(run.closed, f"{run.key} never ends")
            with _about(run.started):
                self._check_options(run)
        for call in self._step_calls:
            self._check_step_call(call)

    def discard(self) -> None:
        """Unwind the code of all runs."""
        for run in self.runs.values():
            run.host.loop.close()

    def _apply(self, event: Event) -> None:
        if isinstance(event, Started):
            self._on_started(event)
            return
        run = self.runs[event.run]
        if isinstance(event, Signalled) and not run.inherited:
            if event.value.startswith("told"):
                self._received.append((run, event))
            else:
                self._cause("signal", event.value, run, event)
        if isinstance(event, UpdateAccepted):
            self._cause("update", event.name, run, event)
        if isinstance(event, Controlled):
            self._check_control(run, event)
        run.apply(event)
        if isinstance(event, Finished) and event.position in run.operations:
            if run.operations[event.position].kind == "message":
                self._sent.append((run, event))
        if isinstance(event, Closed) and event.status == "terminated":
            self._check_termination(run, event)

    def _cause(self, kind: str, name: str, run: RunModel, event: Event) -> Request:
        """Return the request that caused an event, and check that it has no other effect."""
        request = self._named.get(name)
        require(request and request.kind == kind, f"no client asked for this {kind}")
        assert request is not None
        require(
            name not in self.effects, f"the {kind} took effect before: {self.effects.get(name)}"
        )
        ordinals = [None, *(one.ordinal for one in chain_of(run))]
        is_addressed = request.workflow_id == run.workflow_id and request.ordinal in ordinals
        require(is_addressed, f"the {kind} was meant for another run: {request}")
        self.effects[name] = event
        return request

    # ------------------------------------------------------------ starts

    def _on_started(self, event: Started) -> None:
        run = self.runs[event.run] = RunModel(event, self._events_of[event.run], self._step_calls)
        earlier = self.by_id[run.workflow_id]
        require(run.ordinal == len(earlier) + 1, "an ordinal is skipped or repeated")
        before = earlier[-1] if earlier else None
        earlier.append(run)
        closed = before.closed if before else None
        require(closed or not before, "the ID has an open run")
        if before and closed and closed.status == "continued":
            self._continue(before, run)
            return
        request = self._cause("start", event.name, run, event)
        require(event.program == request.options["program"], "the run has another input")
        status = closed.status if closed else None
        if closed and closed.reason == "replaced" and closed.index == event.index - 1:
            status = "running"
        refusal = start_refusal(status, request.options)
        require(not refusal, f"the policy of {request} says {refusal}")

    def _continue(self, before: RunModel, run: RunModel) -> None:
        assert before.host.ending is not None
        require(run.started.program == before.host.ending[1].value, "the run has another input")
        before.next, run.previous = run, before
        run.inherited = list(before.unread)

    def _check_options(self, run: RunModel) -> None:
        """A run has the message, delay and time limit of its start. Its successors keep the limit."""
        options = run.control.options
        if run.previous is not None:
            before = run.previous.control
            require(run.control.deadline_us == before.deadline_us, "the time limit has changed")
            is_pending = before.cancellation() and not before.is_cancel_delivered
            require(run.control.cancellation() or not is_pending, "the cancellation is lost")
            return
        request = self._named[run.started.name]
        if message := request.options["message"]:
            events = (e for e in self._events_of[run.key] if e.index in run.started.batch)
            names = [
                e.value if isinstance(e, Signalled) else getattr(e, "name", "") for e in events
            ]
            require(message in names, f"the start is durable without its message {message!r}")
        delay_us, timeout_us = request.options["delay_us"], request.options["timeout_us"]
        require(options or not (delay_us or timeout_us), "the options of the start are lost")
        if options is not None:
            begin_us = options.at_us + delay_us
            expected = begin_us if delay_us else 0, begin_us + timeout_us if timeout_us else 0
            require((options.start_us, options.deadline_us) == expected, f"bad {options}")

    # ------------------------------------------------------------ requests from outside

    def _check_control(self, run: RunModel, event: Controlled) -> None:
        before = run.previous.control if run.previous else None
        inherited = before.cancellation() if before and not before.is_cancel_delivered else None
        if event.action != "time_out" and not (inherited and inherited.reason == event.reason):
            self._cause(event.action, event.reason, run, event)

    def _check_termination(self, run: RunModel, event: Closed) -> None:
        if event.reason == "replaced":
            following = self._events_of.get(f"{run.workflow_id}/{run.ordinal + 1}")
            require(following and following[0].index == event.index + 1, "no run replaces it")
        else:
            require(run.control.first("terminate"), "nothing asked for the termination")

    # ------------------------------------------------------------ messages

    def _check_messages(self) -> None:
        """A message that succeeds arrives once, in the sender's batch. Otherwise it never does."""
        for sender, event in self._sent:
            details = sender.operations[event.position].details
            runs = self.by_id[details["id"]]
            arrivals = [
                (run, signal)
                for run, signal in self._received
                if run in runs and signal.value == details["value"] and signal.index in event.batch
            ]
            errors = {_refusal_at(runs, index) for index in event.batch}
            text = f"{sender.key}: the message {details['value']!r} ends with {event.result}"
            require(event.result.error in errors, f"{text}, and should end with {errors}")
            require(len(arrivals) == (not event.result.error), f"{text}, and arrives as {arrivals}")
            if arrivals:
                self._received.remove(arrivals[0])
        require(not self._received, f"no run has sent {[signal for _, signal in self._received]}")

    # ------------------------------------------------------------ step functions

    def _check_step_call(self, call: StepCall) -> None:
        """No step with effects starts once its cancellation, a pause or the end is durable."""
        key, _, position = call.key.rpartition("/")
        run = self.runs.get(key)
        op = run.operations.get(int(position)) if run else None
        if call.is_deposed or not (run and op and op.has_effects):
            return  # A crash may undo the call of a read-only step. The ledger checks the others.
        if op.details["label"] != call.label:
            return  # It was such a call, and a step with effects has taken its position.
        if op.details["plan"]["kind"] == "sync":
            return  # It counts as started when a thread gets it, a moment before the call.
        what = f"attempt {call.attempt} of step {call.key} starts at the record {call.index},"
        require(run.status_at(call.index) == "running", f"{what} after the end of its run")
        require(not run.control.is_paused(call.index), f"{what} while its run is paused")
        is_cancelled = op.cancelled_index is not None and op.cancelled_index <= call.index
        require(not is_cancelled, f"{what} after it was cancelled")


def _refusal_at(runs: list[RunModel], index: int) -> str:
    """Return the error of a message to the ID of these runs, or ""."""
    run = newest_at(runs, index)
    if run is None:
        return "RunNotFound"
    return "" if run.status_at(index) in OPEN else "WorkflowFinished"
