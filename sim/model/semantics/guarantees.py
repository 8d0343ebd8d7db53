"""What users rely on, stated without the engine's mechanisms.

The other rules predict what the engine does, so they change with it, and can share its mistakes.
These look only at what the user's code has done, at the calls of step functions, and at the lines
of the log. Change one only when the manual changes.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from typing import TYPE_CHECKING, Any, Final

from sim.model.programs import WAKE
from sim.model.semantics.chains import chain_of
from sim.model.semantics.code import CLEANUP_LEVEL
from sim.model.semantics.events import (
    Closed,
    Controlled,
    Debounced,
    Delivered,
    Finished,
    Reset,
    Signalled,
    Started,
    UpdateAccepted,
    about,
    name_of_start,
    require,
)
from sim.model.semantics.resets import RENEWAL_LEVEL

if TYPE_CHECKING:
    from collections.abc import Iterator

    from sim.model.semantics.code import Operation
    from sim.model.semantics.events import Event, Reports, Request, StepCall
    from sim.model.semantics.links import Links
    from sim.model.semantics.run import RunModel
    from sim.model.semantics.system import SystemModel

LATE_TURNS_MAX: Final = 3
"""In how many batches after its parent's end a child may take turns before its close policy
applies. A crash can come between the two, and the policy is then applied after the recovery."""


def check_event(run: RunModel, event: Event, reports: Reports) -> None:
    """Check an event before the run's model applies it."""
    match event:
        case Signalled(is_copy=False) if not run.inherited:
            _check_acceptance(run, event)
        case Finished(is_copy=False) if event.position in run.operations:
            _check_timeout(run, run.operations[event.position], event)
        case Closed():
            _check_cleanup(run, event, reports)
            _check_end_in_queue(run, event)
        case _:
            pass


# ---------------------------------------------------------------- signals


def _check_acceptance(run: RunModel, signal: Signalled) -> None:
    """A run that is ending accepts a signal only if its code or a successor can read it."""
    host = run.host
    is_ending = run.has_own_turn and host.is_finishing and not host.is_continuing
    if not is_ending or run.started.level < CLEANUP_LEVEL:
        return
    is_from_itself = signal.signal_id.startswith(f"{run.workflow_id}/")
    require(not host.ending or is_from_itself, "the run accepts a signal, but has no code left")
    # Only a client can wait for a reader, and only if the run takes turns.
    may_wait = not (signal.value.startswith("told") or run.control.is_paused() or run.crashes)
    require(not may_wait or run.has_reader(signal.name), "no code of the run reads this signal")


def _check_timeout(run: RunModel, op: Operation, end: Finished) -> None:
    """A wait does not time out while the run has accepted a signal for it."""
    if op.kind == "wait" and end.result.error and not run.host.is_continuing:
        unread = [one.value for one in run.unread if one.name == op.details["signal"]]
        require(not unread, f"{op.name} times out, although the run has {unread}")


def check_signals(system: SystemModel, reports: Reports) -> None:
    """Each signal that a run has accepted is read, is carried on to the next run, or is logged."""
    for run in system.runs.values():
        end, reset = run.closed, run.next and run.next.reset
        assert end is not None
        is_reapplied = end.reason == "reset" and reset and reset.reapply != "none"
        unread = [signal.value for signal in (*run.unread, *run.inherited)]
        if unread and end.status != "continued" and not is_reapplied:
            with about(end):
                is_reported = reports.may_have(end, f"ended with {len(unread)} unread signal")
                require(is_reported, f"nothing reports the unread signals {unread}")


# ---------------------------------------------------------------- cleanup


def _check_cleanup(run: RunModel, end: Closed, reports: Reports) -> None:
    """Cleanup that has begun ends in a cancelled run. Wherever it is cut off, the log says so."""
    unfinished = run.host.interpreter.cleanups
    has_not_begun = run.control.needs_slot() and not run.states
    # A first turn that calls something after the cancellation is discarded (CT-16).
    has_not_begun |= bool(run.host.pending and run.control.cancellation()) and not run.operations
    if not unfinished or end.reason == "reset" or has_not_begun:
        return
    is_forced = end.status == "terminated" or run.control.is_past_grace(end.at_us)
    is_promised = run.control.is_cancel_delivered and run.started.level >= CLEANUP_LEVEL
    require(is_forced or not is_promised, f"the cleanup of {unfinished} is cut off")
    if end.status != "terminated" or run.control.is_cancel_delivered:
        is_reported = reports.may_have(end, "cut off")
        require(is_reported, f"nothing reports that the cleanup of {unfinished} is cut off")


def _check_end_in_queue(run: RunModel, end: Closed) -> None:
    """Only a termination ends a run in its queue whose code has called an operation before."""
    if run.control.needs_slot() and end.status != "terminated":
        names = [op.name for op in run.operations.values()]
        require(not names, f"the run ends in its queue, and cannot clean up after {names}")


# ---------------------------------------------------------------- debounced starts


def check_debounces(system: SystemModel) -> None:
    """The input of a debounced start runs, unless a newer one has come before it is given up."""
    starts = {one.name: one for one in system.requests if one.options.get("debounce_us")}
    for workflow_id in dict.fromkeys(one.workflow_id for one in starts.values()):
        runs = system.by_id[workflow_id]
        inputs: dict[str, Event] = {}
        for event in (event for run in runs for event in run.events):
            if isinstance(event, Started | Debounced) and event.name in starts:
                inputs.setdefault(event.name, event)
        for start in (one for one in system.requests if one.workflow_id == workflow_id):
            is_accepted = start.name in starts and start.reply and not start.reply.error
            require(not is_accepted or start.name in inputs, f"{start.name} has left no record")
        for name, event in inputs.items():
            later = (one.index for one in inputs.values() if one.index > event.index)
            with about(event):
                _check_input(system, starts[name], event, min(later, default=0))


def _check_input(system: SystemModel, start: Request, event: Event, newer_index: int) -> None:
    """`newer_index` is that of the next debounced input of the ID, or 0."""
    runs = system.by_id[start.workflow_id]
    holders = [run for run in runs if name_of_start(run.started.program) == start.name]
    if not holders:
        ends = (run.closed for run in runs if run.closed and run.closed.index > event.index)
        is_replaced = any(end.reason == "replaced" for end in ends)
        require(newer_index or is_replaced, f"no run gets the last input, of {start.name}")
        return
    run, end = holders[-1], holders[-1].closed
    assert end is not None
    if any(one.states for one in holders) or 0 < newer_index < end.index:
        return
    clients = {one.name for one in system.requests if one.kind in ("cancel", "terminate")}
    requests = (one for one in run.control.events if one.action in ("cancel", "terminate"))
    is_stopped = end.reason == "replaced" or any(
        one.reason in clients or not run.started.parent for one in requests
    )
    has_expired = 0 < start.options["queue_timeout_us"] <= end.at_us - event.at_us
    is_late = end.status == "timed_out" and (has_expired or run.control.deadline_us)
    require(is_stopped or is_late, f"{run.key} ends before it has run the input of {start.name}")


# ---------------------------------------------------------------- updates


def check_updates(
    events: dict[str, list[Event]], requests: list[Request], step_calls: list[StepCall]
) -> None:
    """Check that each accepted update runs once. `events` has the events of each run."""
    for of_run in events.values():
        _check_handlers(of_run)
    deleted = {request.workflow_id for request in requests if request.kind == "delete"}
    updates = {
        instruction["n"]: request
        for request in requests
        if request.kind == "update" and request.workflow_id not in deleted
        for instruction in _instructions(request.options["input"]["program"])
    }
    keys: dict[int, set[str]] = defaultdict(set)
    for call in step_calls:
        # A fork applies the updates of its source again, under its own ID.
        update = updates.get(call.label)
        if update and call.has_effects and call.key.startswith(f"{update.workflow_id}/"):
            keys[call.label].add(call.key)
    resets = Counter(
        key.rpartition("/")[0]
        for key, of_run in events.items()
        if any(isinstance(event, Reset) for event in of_run)
    )
    for label, used in keys.items():  # The outside world sees one key, and one more for each reset.
        update = updates[label]
        is_once = len(used) <= 1 + resets[update.workflow_id]
        require(is_once, f"{update.name} has run its step {label} with the keys {sorted(used)}")


def _check_handlers(events: list[Event]) -> None:
    """A run that completes or continues has stopped none of its handlers, unless time ran out."""
    started, end = events[0], events[-1]
    if not (isinstance(end, Closed) and end.status in ("completed", "continued")):
        return
    is_late = any(isinstance(event, Controlled) and event.action == "time_out" for event in events)
    if is_late or (isinstance(started, Started) and started.level < CLEANUP_LEVEL):
        return
    errors = {event.position: event.result.error for event in events if isinstance(event, Finished)}
    for update in (event for event in events if isinstance(event, UpdateAccepted)):
        # A handler may pass on the error of a cancelled child.
        has_child = any(one["do"] == "child" for one in _instructions(update.update["program"]))
        is_stopped = errors.get(update.position, "WorkflowCancelled") == "WorkflowCancelled"
        with about(end):
            require(has_child or not is_stopped, f"the handler of {update.name} was stopped")


def _instructions(part: Any) -> Iterator[dict[str, Any]]:
    """Yield the instructions of a program, without those of its children."""
    if isinstance(part, dict) and "do" in part:
        yield part
        part = list(part.values())
    if isinstance(part, list):
        for each in part:
            yield from _instructions(each)


# ---------------------------------------------------------------- children


def check_children(links: Links, system: SystemModel) -> None:
    """No child goes on after its parent's end unless its close policy is "abandon"."""
    for parent, op, child in links.children():
        if op.details["close_policy"] != "abandon":
            assert op.link is not None
            with about(op.link):
                _check_child(links, parent, op, child, system)


def _check_child(
    links: Links, parent: RunModel, op: Operation, child: RunModel, system: SystemModel
) -> None:
    """A busy child takes few turns after the end. An idle one needs no client to wake it."""
    end, policy = parent.ends_of_link(op)[-1], op.details["close_policy"]
    problem = f"the close policy {policy!r} is not applied"
    late: set[int] = set()
    for run in chain_of(child):
        assert run.closed is not None
        if run.reset and not _is_still_child(run, end, system):
            break
        cancel = run.control.cancellation()
        for wake in (signal for signal in run.new_signals if signal.name == WAKE):
            sent = next(request for request in system.requests if request.name == wake.value)
            is_cancelled = cancel is not None and cancel.index < wake.index
            require(is_cancelled or sent.first_index < end.index, f"{problem} to {run.key}")
        cancel = cancel if policy == "cancel" else None
        turns = (e for e in run.events if isinstance(e, Delivered) and links.is_late(e, end))
        late |= {e.batch[0] for e in turns if cancel is None or e.index < cancel.index}
        if cancel is not None and run.closed.index > end.batch[0]:
            break
    require(len(late) <= LATE_TURNS_MAX, problem)


def _is_still_child(run: RunModel, end: Closed, system: SystemModel) -> bool:
    """Return whether the end of its parent must reach a child that was reset or retried."""
    assert run.previous is not None
    assert run.previous.closed is not None
    if run.started.index > end.batch[0]:
        return False
    if run.previous.closed.reason == "reset":
        return True  # It has been open all the time.
    starts = (one.started for one in system.runs.values())
    if not any(one.level >= RENEWAL_LEVEL and one.index < run.started.index for one in starts):
        return False
    if system.may_be_deleted(end.run.rpartition("/")[0], run.started.index):
        return False  # The policy may have been deleted with the run that chose it.
    replies = (one for one in system.requests if system.effects.get(one.name) is run.started)
    is_acknowledged = any(one.reply and one.last_index < end.batch[0] for one in replies)
    turns = (event for event in run.events if isinstance(event, Delivered) and not event.is_copy)
    return is_acknowledged or any(turn.index < end.batch[0] for turn in turns)
