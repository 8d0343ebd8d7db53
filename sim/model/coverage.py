"""Count what a seed has reached: the features that it used, and its races with their winners.

A race counts only if both sides were really there at about the same moment.
"""

from __future__ import annotations

from itertools import combinations
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Iterator

    from sim.model.semantics.code import Operation
    from sim.model.semantics.run import RunModel
    from sim.model.semantics.system import SystemModel

WINNERS: Final = {
    "signal-timer": ("signal", "timer"),
    "overdue": ("signal", "timer"),
    "result-timeout": ("result", "timeout"),
    "end-cancel": ("end", "cancel"),
    "end-terminate": ("end", "terminate"),
    "token-cancel": ("token", "cancel"),
    "two-starts": ("first", "second"),
    "call-crash": ("call", "crash"),
}
"""The two sides of each race. docs/internals/model.md describes them."""
RACES: Final = tuple(f"race:{race}:{side}" for race, sides in WINNERS.items() for side in sides)
STATUSES: Final = ("completed", "failed", "cancelled", "terminated", "timed_out", "continued")
FEATURES: Final = (
    "child",
    "completion",
    "update",
    "patch",
    "reset",
    "retry",
    "fork",
    "encryption",
    "on_signal",
)
MARKS: Final = (
    *RACES,
    *(f"ended:{status}" for status in STATUSES),
    *(f"used:{name}" for name in FEATURES),
)
CLOSE_US: Final = 2_000
"""Two events within this time compete."""
OVERDUE_US: Final = 100_000
"""A timer that is so late has been overdue during an outage or a pause."""


def marks_of(system: SystemModel) -> Iterator[str]:
    """Yield a mark for each race and each use of a feature in a checked seed."""
    for run in system.runs.values():
        assert run.closed is not None
        yield f"ended:{run.closed.status}"
        yield from ("used:update" for _ in run.updates)
        yield from ("used:on_signal" for op in run.operations.values() if "handled" in op.name)
        yield from ("used:patch" for _ in run.patches)
        if run.source is not None:
            yield "used:fork"
        elif run.reset is not None:
            yield "used:retry" if run.reset.is_retry else "used:reset"
        for op in run.operations.values():
            if op.kind in ("child", "completion"):
                yield f"used:{op.kind}"
            if op.end is not None and not op.end.is_copy:
                yield from (f"race:{race}" for race in _races_of_operation(run, op))
            if op.kind == "completion":
                yield from (f"race:{race}" for race in _races_of_token(system, run, op))
        yield from (f"race:{race}" for race in _races_of_end(system, run))
    yield from (f"race:{race}" for race in _races_of_calls(system))


def _races_of_operation(run: RunModel, op: Operation) -> Iterator[str]:
    assert op.end is not None
    value, error = op.end.result
    if op.kind == "wait" and op.due_us:
        signals = [one for one in run.signals.values() if one.name == op.details["signal"]]
        winner = "timer" if error else "signal"
        rivals = [
            one for one in signals if (one.at_us >= op.due_us if error else one.value == value)
        ]
        if any(abs(signal.at_us - op.due_us) < CLOSE_US for signal in rivals):
            yield f"signal-timer:{winner}"
        is_overdue = op.end.at_us > op.due_us + OVERDUE_US
        if is_overdue and any(signal.at_us < op.end.at_us + CLOSE_US for signal in rivals):
            yield f"overdue:{winner}"
    elif op.kind == "step" and op.details["plan"]["timeout_us"] and error in ("", "StepTimeout"):
        yield "result-timeout:timeout" if error else "result-timeout:result"


def _races_of_token(system: SystemModel, run: RunModel, op: Operation) -> Iterator[str]:
    """Yield the race between the use of a token and a request to cancel its run."""
    cancel, key = run.control.first("cancel"), f"{run.key}/{op.position}"
    if cancel is None or op.is_copy:
        return
    if op.end and op.end.token_use:
        if abs(cancel.at_us - op.end.at_us) < CLOSE_US:
            yield "token-cancel:token"
    elif op.cancelled():
        uses = (one for one in system.requests if one.options.get("key") == key)
        if any(use.first_index < cancel.index <= use.last_index for use in uses):
            yield "token-cancel:cancel"


def _races_of_end(system: SystemModel, run: RunModel) -> Iterator[str]:
    """Yield the races between the end of a run's code and a request to stop the run."""
    closed = run.closed
    assert closed is not None
    for action in ("cancel", "terminate"):
        event = run.control.first(action)
        if closed.status == "completed" and not run.control.is_cancel_delivered:
            calls = (one for one in system.requests if one.kind == action)
            calls = (one for one in calls if one.workflow_id == run.workflow_id)
            if event or any(one.first_index < closed.index <= one.last_index for one in calls):
                yield f"end-{action}:end"
        elif event is not None:
            last = f"timer {run.started.program[-1].get('us')}"
            timers = (op for op in run.operations.values() if op.name == last and not op.end)
            if any(abs(op.due_us - event.at_us) < CLOSE_US for op in timers):
                yield f"end-{action}:{action}"


def _races_of_calls(system: SystemModel) -> Iterator[str]:
    starts = [one for one in system.requests if one.kind == "start" and one.reply]
    for first, second in combinations(starts, 2):
        if first.workflow_id == second.workflow_id and first.first_index == second.first_index:
            errors = [one.reply and one.reply.error for one in (first, second)]
            effects = (system.effects.get(one.name) for one in (first, second))
            is_new = any(effect and effect.index > first.first_index for effect in effects)
            if is_new and sorted(errors) == ["", "AlreadyRunning"]:
                yield "two-starts:second" if errors[0] else "two-starts:first"
    for request in system.requests:
        effect = system.effects.get(request.name)
        if request.kind != "signal" or request.reply is not None or effect is None:
            continue
        # The signal was retried, so it took effect either before its retry or through it.
        again = [one for one in system.requests if one.name == request.name and one.reply]
        if again and request.first_index < effect.index:
            is_before = effect.index <= again[0].first_index
            yield "call-crash:call" if is_before else "call-crash:crash"
