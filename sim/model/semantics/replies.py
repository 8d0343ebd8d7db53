"""The rules for replies: each must be true of a durable state between the call and the reply."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.model.interpreter import is_valid
from sim.model.semantics.chains import chain_of, newest_at, result_at, start_refusal
from sim.model.semantics.events import Called, Finished, Result, UpdateAccepted, require
from sim.model.semantics.resets import RETRIED

if TYPE_CHECKING:
    from collections.abc import Iterator

    from sim.model.semantics.events import Request
    from sim.model.semantics.run import RunModel
    from sim.model.semantics.system import SystemModel

CRASHES_MAX = 5
_GONE = ("RunNotFound", "CompletionNotFound", "ResetRefused")
"""The errors that the deletion of a run can cause."""


def _may_be_held(run: RunModel, index: int) -> bool:
    """Return whether a run may be held, by its bug or as a crash loop."""
    counts = [crashed.count for crashed in run.crashes if crashed.index <= index]
    passed = {label for since, state in run.states if since <= index for label in state}
    has_bug = any(one["do"] == "bug" and str(one["n"]) not in passed for one in run.started.program)
    return has_bug or (bool(counts) and counts[-1] >= CRASHES_MAX - 1)


def _may_be_suspended(run: RunModel, index: int) -> bool:
    """Return whether an open run may be held, paused, delayed or queued, or defers its updates."""
    options = run.control.options
    has_begun = any(since <= index for since, _ in run.states)
    is_delayed = options is not None and options.start_us > 0 and not has_begun
    is_suspended = is_delayed or run.control.is_paused(index) or _may_be_held(run, index)
    is_suspended |= run.control.needs_slot(index)
    is_deferring = run.deferring_index is not None and run.deferring_index <= index
    return (is_suspended or is_deferring) and run.status_at(index) == "running"


def _is_unsettled(run: RunModel, position: int, index: int) -> bool:
    """Return whether a run has yet to send a message before a position, or to inherit a signal."""
    receipts = (
        op.link or op.end
        for op in run.operations.values()
        if op.kind in ("message", "cancel", "child") and op.position < position
    )
    inherited = (one for one in run.signals.values() if one not in run.new_signals)
    return bool(run.inherited) or any(not e or e.index > index for e in (*receipts, *inherited))


class ReplyChecker:
    """Checks the replies of a seed against its finished model."""

    def __init__(self, system: SystemModel) -> None:
        self._system = system

    def check(self, request: Request) -> None:
        """Raise `Mismatch` unless the request has no reply, or one that the model allows."""
        if request.has_timed_out:
            self._check_timeout(request)
        if request.reply is None or request.kind == "delete":
            return
        if request.options.get("debounce_us") and not request.reply.error:
            return  # `guarantees.check_debounces` follows its input.
        is_about_gone = request.reply.error in _GONE or request.kind == "start"
        if is_about_gone and self._system.may_be_deleted(request.workflow_id, request.last_index):
            return
        allowed: list[Result] = []
        for index in range(request.first_index, request.last_index + 1):
            for reply in self._replies_at(request, index):
                if reply == request.reply:
                    return
                if reply not in allowed:
                    allowed.append(reply)
        what = "is no recorded state" if request.kind == "query" else "is wrong"
        require(
            False,
            f"the reply to {request.kind} {request.name!r} of {request.workflow_id}/"
            f"{request.ordinal} {what}: {request.reply}; between the records"
            f" {request.first_index} and {request.last_index} the model allows {allowed}",
        )

    def _check_timeout(self, request: Request) -> None:
        """Without a fault, an update times out only while its run cannot validate it."""
        indexes = range(request.first_index, request.last_index + 1)
        runs = ((self._addressed(request, index), index) for index in indexes)
        require(
            any(run and _may_be_suspended(run, index) for run, index in runs),
            f"{request} timed out, although there was no fault and its run could take turns",
        )

    def _replies_at(self, request: Request, index: int) -> Iterator[Result]:
        run = self._addressed(request, index)
        effect = self._system.effects.get(request.name)
        if effect is not None and effect.index <= index:
            # A request that has taken effect gets the same reply however often it is repeated.
            yield from self._repeated(request, self._system.runs[effect.run], index)
            is_message = request.kind in ("signal", "update")
            if not (is_message and self._system.is_reset_after(effect, index)):
                return
        if start := request.options.get("start"):
            yield from (reply for reply in self._replies_at(start, index) if reply.error)
            yield from self._after_start(request, start, index)
        if request.kind == "start":
            yield from self._start(request, run, index)
        elif request.kind == "fork":
            yield from self._fork(request, index)
        elif run is None:
            yield Result(error="RunNotFound")
        else:
            yield from getattr(self, f"_{request.kind}")(request, run, index)

    def _after_start(self, request: Request, start: Request, index: int) -> Iterator[Result]:
        """The update of a start goes to the run that the start reached, which may have ended."""
        runs = self._system.by_id[request.workflow_id]
        reached = [newest_at(runs, at) for at in range(request.first_index, index + 1)]
        if effect := self._system.effects.get(start.name):
            reached.append(self._system.runs[effect.run])
        for run in dict.fromkeys(reached):
            current = newest_at(chain_of(run), index) if run else None
            if current is not None and request.kind == "update":
                yield from self._update(request, current, index)

    def _repeated(self, request: Request, run: RunModel, index: int) -> Iterator[Result]:
        if request.kind == "update":
            for one in chain_of(run):
                yield from self._accepted_update(request, one, index)
        elif request.kind == "start":
            yield Result([run.ordinal, True])
        else:
            yield Result(run.ordinal if request.kind in ("reset", "retry", "fork") else None)

    def _addressed(self, request: Request, index: int) -> RunModel | None:
        """Return the newest run of the ID, or of the chain that the request names."""
        runs = self._system.by_id[request.workflow_id]
        if request.ordinal is not None:
            named = runs[request.ordinal - 1 : request.ordinal]
            runs = chain_of(named[0]) if named and request.kind != "describe" else named
        return newest_at(runs, index)

    def _start(self, request: Request, run: RunModel | None, index: int) -> Iterator[Result]:
        refusal = start_refusal(run, run.status_at(index) if run else "", request.options)
        if run and refusal:
            yield Result([run.ordinal, False]) if refusal == "existing" else Result(error=refusal)

    def _signal(self, request: Request, run: RunModel, index: int) -> Iterator[Result]:
        """A run whose main task has ended refuses the signals that it cannot read any more."""
        is_finishing = run.finishing_index is not None and run.finishing_index <= index
        if not run.is_open_at(index) or (is_finishing and not run.host.is_continuing):
            yield Result(error="WorkflowFinished")
        if is_finishing and "start" in request.options and run.status_at(index) == "running":
            yield Result(error="AlreadyRunning")

    def _update(self, request: Request, run: RunModel, index: int) -> Iterator[Result]:
        """Yield the refusals of an update that was not accepted."""
        if not run.is_open_at(index):
            yield Result(error="WorkflowFinished")
        is_finishing = run.finishing_index is not None and run.finishing_index <= index
        states = [state for since, state in run.states if since <= index]
        is_rejected = states and not is_valid(request.options["input"], states[-1])
        refusals = (one.update_ends.get(request.name) for one in chain_of(run))
        if is_finishing or is_rejected or any(e and e.index <= index for e in refusals):
            yield Result(error="UpdateRejected")

    def _accepted_update(self, request: Request, run: RunModel, index: int) -> Iterator[Result]:
        """Every caller of an accepted update gets the one recorded outcome of its handler."""
        if not any(u.name == request.name and u.index <= index for u in run.updates.values()):
            return
        end = run.update_ends.get(request.name)
        if isinstance(end, Finished) and end.index <= index:
            yield Result(error="UpdateFailed") if end.result.error else end.result
        elif run.status_at(index) != "running":
            yield Result(error="UpdateFailed")

    def _query(self, request: Request, run: RunModel, index: int) -> Iterator[Result]:
        states = [state for since, state in run.states if since <= index]
        is_delayed = run.control.options is not None and run.control.options.start_us > 0
        is_suspended = is_delayed or run.control.is_paused(index) or run.control.needs_slot(index)
        if run.reset and (is_suspended or run.status_at(index) != "running"):
            yield Result(error="QueryFailed")  # Its code may not finish the last copied turn.
        if _may_be_held(run, index):
            yield Result(error="RunHeld")
        if states:
            yield Result(states[-1])
        elif run.status_at(index) != "running":
            yield Result(run.first_state)  # It follows from the input alone.
            yield Result(error="QueryFailed")
        elif run.control.options or is_suspended:
            yield Result(error="QueryFailed")  # The code has not begun, and must not begin yet.

    def _control(self, request: Request, run: RunModel, index: int) -> Iterator[Result]:
        if not run.is_open_at(index):
            yield Result(error="WorkflowFinished")
        elif not run.control.would_change(request.kind, index):
            yield Result()

    _cancel = _terminate = _pause = _resume = _control

    def _reset(self, request: Request, run: RunModel, index: int) -> Iterator[Result]:
        """Yield the replies to a reset or a retry that has started no run."""
        newest = newest_at(self._system.by_id[run.workflow_id], index)
        assert newest is not None
        status, is_retry = run.status_at(index), request.kind == "retry"
        is_copying = run.reset and not (run.copy_end and run.copy_end.index <= index)
        if is_retry:
            is_refused = newest is not run or status not in ("running", *RETRIED)
            # A handle without an ordinal first finds its run, which a new start may then follow.
            is_new = run.previous is None and run.started.index > request.first_index
            is_refused |= request.ordinal is None and is_new and run.ordinal > 1
        else:
            calls = [*run.operations, *run.updates]
            is_refused = newest.ordinal != request.ordinal or request.options["to"] > len(calls) + 1
        if is_refused or is_copying:
            yield Result(error="ResetRefused")
        if is_retry and status == "running":
            yield Result(run.ordinal)
        if not is_retry and not request.options["repeat_effects"]:
            yield Result(error="ResetNotConfirmed")

    _retry = _reset

    def _fork(self, request: Request, index: int) -> Iterator[Result]:
        """Yield the replies to a reset to a new ID that has started no run."""
        key, to = request.options["source"], request.options["to"]
        source = self._system.runs.get(key)
        may_be_deleted = self._system.may_be_deleted(key.rpartition("/")[0], index)
        if source is None or source.started.index > index or may_be_deleted:
            yield Result(error="RunNotFound")
        if source is None:
            return
        calls = [one for one in source.events if isinstance(one, Called | UpdateAccepted)]
        is_copying = source.reset and not (source.copy_end and source.copy_end.index <= index)
        if is_copying or to > 1 + sum(call.index <= index for call in calls):
            yield Result(error="ResetRefused")
        if source.status_at(index) == "running" and _is_unsettled(source, to, index):
            yield Result(error="ResetRefused")
        if source.started.shares_signals and request.options["reapply"] != "none":
            yield Result(error="ResetRefused")  # It may not have copied them yet (CN-10).
        if not request.options["repeat_effects"]:
            yield Result(error="ResetNotConfirmed")

    def _describe(self, request: Request, run: RunModel, index: int) -> Iterator[Result]:
        status, control = run.status_at(index), run.control
        is_paused = status == "running" and control.is_paused(index)
        yield Result([run.ordinal, status, bool(control.cancellation(index)), is_paused])

    def _complete(self, request: Request, run: RunModel, index: int) -> Iterator[Result]:
        key, _, position = request.options["key"].rpartition("/")
        owner = self._system.runs[key]
        end = owner.operations[int(position)].end
        if (end and end.index <= index) or owner.status_at(index) != "running":
            yield Result(error="CompletionClosed")
        elif request.kind == "heartbeat":
            yield Result()
        elif _may_be_held(owner, index):
            yield Result(error="RunHeld")  # Only the code can check the type of a value.

    _heartbeat = _complete

    def _result(self, request: Request, run: RunModel, index: int) -> Iterator[Result]:
        if (result := result_at(run, index)) is not None:
            yield result
