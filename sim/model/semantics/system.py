"""The rules for all runs together: every event from outside a run has a cause, which acts once."""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING

from sim.model.semantics import guarantees
from sim.model.semantics.chains import chain_of, start_refusal
from sim.model.semantics.events import (
    Configured,
    Controlled,
    Event,
    Reset,
    Signalled,
    Started,
    about,
    require,
)
from sim.model.semantics.links import Links
from sim.model.semantics.outcomes import check_details
from sim.model.semantics.resets import check_deadline, check_fork_request, check_request, is_cause
from sim.model.semantics.run import RunModel
from sim.model.semantics.worker_links import WorkerLinks

if TYPE_CHECKING:
    from sim.model.semantics.code import Operation
    from sim.model.semantics.events import Closed, Reports, Request, StepCall
    from sim.model.semantics.schedules import ScheduleRules

REMEMBERING_LEVEL, REMEMBERED_STARTS = 9, 16
"""From this format level on, an ID remembers so many requests whose runs are deleted."""


class SystemModel:
    """All runs of a seed."""

    def __init__(
        self,
        events: list[Event],
        requests: list[Request],
        step_calls: list[StepCall],
        reports: Reports,
        schedules: ScheduleRules,
        *,
        has_workers: bool = False,
    ) -> None:
        """After this index, every process is at the newest format level."""
        self._has_workers = has_workers
        self.runs: dict[str, RunModel] = {}
        self.by_id: dict[str, list[RunModel]] = defaultdict(list)
        self.effects: dict[str, Event] = {}
        """The event that each request caused, by the request's name."""
        self.requests = requests
        self._events = events
        self._step_calls = step_calls
        self._reports = reports
        self._schedules = schedules
        self._named = {request.name: request for request in requests}
        self._events_of: dict[str, list[Event]] = defaultdict(list)
        for event in events:
            self._events_of[event.run].append(event)
        self._links: Links
        self._timeouts_us: dict[str, set[int]] = {}
        """The time limits with which each chain may have started, by the key of its first run."""
        self._received: list[tuple[RunModel, Signalled]] = []
        """The signals that runs have got from other runs."""

    def check(self) -> None:
        """Apply all events to their runs, then check their causes. Raises `Mismatch`."""
        guarantees.check_updates(self._events_of, self.requests, self._step_calls)
        for event in self._events:
            with about(event):
                if isinstance(event, Started):
                    self._on_started(event)
                elif isinstance(event, Reset) and event.source:
                    require(event.source in self.runs, "the source of the fork does not exist")
                    self.runs[event.run].fork_from(self.runs[event.source], event)
                elif isinstance(event, Reset):
                    run = self.runs[event.run]
                    run.reset_from(self.by_id[run.workflow_id][-2], event)
                else:
                    guarantees.check_event(self.runs[event.run], event, self._reports)
                    self.runs[event.run].apply(event)
        links_class = WorkerLinks if self._has_workers else Links
        self._links = links_class(self.by_id, self.may_be_deleted, self.is_superseded)
        for run in self.runs.values():
            require(run.closed, f"{run.key} never ends")
            self._check_causes(run)
            for op in run.operations.values():
                if op.kind == "step":
                    self._check_step_calls(run, op)
        self._links.check(self._received)
        guarantees.check_signals(self, self._reports)
        guarantees.check_children(self._links, self)
        guarantees.check_debounces(self)

    def discard(self) -> None:
        """Unwind the code of all runs."""
        for run in self.runs.values():
            run.host.loop.close()

    def _on_started(self, event: Started) -> None:
        run = self.runs[event.run] = RunModel(
            event, self._events_of[event.run], self._step_calls, is_on_worker=self._has_workers
        )
        earlier = self.by_id[run.workflow_id]
        require(run.ordinal == len(earlier) + 1, "an ordinal is skipped or repeated")
        before = earlier[-1] if earlier else None
        earlier.append(run)
        require(before is None or before.closed, "the ID has an open run")
        if before and before.closed and before.closed.status == "continued":
            run.continue_from(before)

    # ------------------------------------------------------------ causes

    def _check_causes(self, run: RunModel) -> None:
        with about(run.started):
            if run.previous is not None:
                self._check_successor(run, run.previous)
            elif run.source is not None:
                self._check_fork(run, run.source)
            elif self._schedules.has_started(run):
                self._timeouts_us[run.key] = self._schedules.check_start(run)
            else:
                self._check_start(run)
        for signal in run.new_signals:
            if signal.value.startswith("told"):
                self._received.append((run, signal))
            else:
                self._cause("signal", signal.value, run, signal)
        first = chain_of(run)[0]  # A fork applies updates that were sent to its source.
        forked = {getattr(event, "name", "") for event in first.events if event.is_copy}
        for update in run.updates.values():
            if not update.is_copy and update.name not in forked:
                self._cause("update", update.name, run, update)
        for event in run.control.events:
            if not event.is_copy:
                self._check_control(run, event)
        for op in run.operations.values():
            if op.kind == "completion" and op.end and op.end.token_use and not op.end.is_copy:
                request = self._cause("complete", op.end.token_use, run, op.end)
                is_own = request.options["key"] == f"{run.key}/{op.position}"
                require(is_own, f"{run.key}: {op.name} got the outcome of another token")
        if run.closed and run.closed.status == "terminated":
            with about(run.closed):
                self._check_termination(run, run.closed)

    def may_be_deleted(self, workflow_id: str, index: int) -> bool:
        """Return whether a client has asked to delete a run of an ID.

        A deletion makes the engine forget a run, apart from the request that started it.
        """
        deletions = (request for request in self.requests if request.kind == "delete")
        return any(one.workflow_id == workflow_id and one.first_index <= index for one in deletions)

    def is_superseded(self, run: RunModel, index: int) -> bool:
        """Return whether a run's successor was deleted before an index, and that hides its end."""
        if run.next is None:
            return False
        deletions = self._deletions_of(run.next)
        return any(
            one.reply and not one.reply.error and one.last_index < index for one in deletions
        )

    def _deletions_of(self, run: RunModel) -> list[Request]:
        wanted = "delete", run.workflow_id, run.ordinal
        return [one for one in self.requests if (one.kind, one.workflow_id, one.ordinal) == wanted]

    def is_reset_after(self, event: Event, index: int) -> bool:
        """Return whether the chain of an event's run was reset after it, up to an index."""
        chain = chain_of(self.runs[event.run])
        return any(run.reset and event.index < run.started.index <= index for run in chain)

    def _find_request(self, kind: str, name: str, run: RunModel) -> Request | None:
        """Return the request of this kind and name, if it is addressed to the run."""
        request = self._named.get(name)
        if request is None or request.kind != kind or request.workflow_id != run.workflow_id:
            return None
        ordinals = [None, *(one.ordinal for one in chain_of(run))]
        return request if request.ordinal in ordinals else None

    def _cause(self, kind: str, name: str, run: RunModel, event: Event) -> Request:
        """Return the request that caused an event, and check that it has no other effect."""
        request = self._find_request(kind, name, run)
        with about(event):
            require(request, f"no client sent this {kind} to this run")
            # A reset applies messages again, or forgets them. `RunModel` counts them from there.
            earlier = self.effects.setdefault(name, event)
            is_after_reset = kind in ("signal", "update") and self.is_reset_after(
                earlier, event.index
            )
            is_forgotten = self.may_be_deleted(run.workflow_id, event.index)
            is_forgotten &= self.runs[earlier.run] not in chain_of(run)
            is_forgotten &= kind != "start" or not self._is_remembered(self.runs[earlier.run], run)
            require(
                earlier is event or is_after_reset or is_forgotten,
                f"the {kind} ran before: {earlier}",
            )
        assert request is not None
        return request

    def _is_remembered(self, earlier: RunModel, run: RunModel) -> bool:
        """Return whether an ID must know the request of an earlier run, even if that is deleted."""
        is_recent = run.ordinal - earlier.ordinal <= REMEMBERED_STARTS
        return is_recent and earlier.started.level >= REMEMBERING_LEVEL

    def _check_start(self, run: RunModel) -> None:
        """A start obeys its ID policy, and gives the run its input, options and message."""
        call = self._links.start_of(run)
        if call is None:
            options = self._cause("start", run.started.name, run, run.started).options
        else:
            if call.link is not None:
                window = self._links.window(call, call.link)
                require(run.started.index in window, "the child and its receipt are apart")
            options = call.details
        require(run.started.first_program == options["program"], "the run has another input")
        before = self.by_id[run.workflow_id][run.ordinal - 2] if run.ordinal > 1 else None
        closed = before and before.closed
        status = "running" if not closed or closed.reason == "replaced" else closed.status
        refusal = start_refusal(before, status, options, call and self._links.caller_of(call))
        is_forgotten = self.may_be_deleted(run.workflow_id, run.started.index)
        is_forgotten &= options["reuse"] != "reject"
        is_free = not refusal or (is_forgotten and refusal == "AlreadyFinished")
        require(is_free, f"the ID policy says {refusal}")
        if message := options["message"]:
            events = (event for event in run.events if event.index in run.started.batch)
            names = [getattr(e, "value", None) or getattr(e, "name", None) for e in events]
            require(message in names, f"the start is durable without its message {message!r}")
        times, delay_us, timeout_us = (
            next((event for event in run.events if isinstance(event, Configured)), None),
            options["delay_us"],
            options["timeout_us"],
        )
        self._timeouts_us[run.key] = {timeout_us}
        require(times or not (delay_us or timeout_us), "the options of the start are lost")
        if times is not None and not options.get("debounce_us"):
            begin_us = (times.at_us if call is None else call.called_us) + delay_us
            expected = begin_us if delay_us else 0, begin_us + timeout_us if timeout_us else 0
            require((times.start_us, times.deadline_us) == expected, f"the options are {times}")

    def _check_successor(self, run: RunModel, previous: RunModel) -> None:
        """A successor keeps the time limit. Continue-as-new passes on a pending cancellation."""
        before = previous.control
        if run.reset is not None:
            check_deadline(previous, run.reset, run, self._timeouts_us[chain_of(run)[0].key])
            unused = (request for request in self.requests if request.name not in self.effects)
            causes = [request for request in unused if is_cause(request, run, run.reset)]
            require(causes, "no client asked for the reset")
            # A later retry of the open run has the same reply, and an unanswered one may be lost.
            request = min(causes, key=_unlikeliness)
            check_request(previous, run.reset, request)
            self.effects[request.name] = run.started
            return
        require(run.control.deadline_us == before.deadline_us, "the time limit has changed")
        is_pending = before.cancellation() and not before.is_cancel_delivered
        require(run.control.cancellation() or not is_pending, "the cancellation is lost")

    def _check_fork(self, run: RunModel, source: RunModel) -> None:
        """A request makes one fork. Only a copy that was cut short may precede it in its ID."""
        assert run.reset is not None
        request = next(
            (
                one
                for one in self.requests
                if (one.kind, one.workflow_id) == ("fork", run.workflow_id)
            ),
            None,
        )
        require(request, "no client asked for the fork")
        assert request is not None
        earlier = self.by_id[run.workflow_id][: run.ordinal - 1]
        is_forgotten = self.may_be_deleted(run.workflow_id, run.started.index)
        require(is_forgotten or not any(one.copy_end for one in earlier), "the ID was in use")
        check_fork_request(source, run.reset, run, request)
        self._timeouts_us[run.key] = self._timeouts_us[chain_of(source)[0].key]
        if run.copy_end is not None:
            check_deadline(source, run.reset, run, self._timeouts_us[run.key])
            self.effects[request.name] = run.started

    def _check_control(self, run: RunModel, event: Controlled) -> None:
        before = run.previous.control if run.previous and not run.reset else None
        inherited = before.cancellation() if before and not before.is_cancel_delivered else None
        if event.action == "time_out" or (inherited and inherited.reason == event.reason):
            return
        if self._schedules.has_stopped(run, event.action, event.reason):
            return
        # A parent passes the reason of its own cancellation on to its children.
        request = self._find_request(event.action, event.reason, run)
        is_from_client = request is not None and request.name not in self.effects
        is_from_run = event.action == "cancel" and (
            self._links.is_cancelled_by_run(run, event)
            or self._links.is_closed_by_policy(run, event, "cancel")
        )
        if is_from_client or not is_from_run:
            self._cause(event.action, event.reason, run, event)

    def _check_termination(self, run: RunModel, event: Closed) -> None:
        if event.reason in ("replaced", "reset"):
            following = self.runs.get(f"{run.workflow_id}/{run.ordinal + 1}")
            require(following and following.started.index in event.batch, "no run replaces it")
        elif event.reason == "not copied":
            require(run.source and not run.copy_end, "only an incomplete fork is given up")
        elif not run.control.first("terminate"):
            is_policy = self._links.is_closed_by_policy(run, event, "terminate")
            is_policy |= self._schedules.has_stopped(run, "terminate", event.reason)
            require(is_policy, "nothing asked for the termination")

    # ------------------------------------------------------------ step functions

    def _check_step_calls(self, run: RunModel, op: Operation) -> None:
        """No step with effects starts once its cancellation, a pause or the end is durable."""
        calls = run.calls_of(op)
        for call in calls:
            if not op.has_effects and call.index < run.started.index:
                continue  # It may belong to another start of this ordinal, which a crash has lost.
            key = run.key_of(op.position)
            require(call.key == key, f"step {call.operation} has the key {call.key}, not {key}")
            if call.is_deposed or not op.has_effects:
                continue  # Neither of them waits for the durable state.
            check_details(op, call, calls)
            if op.details["plan"]["kind"] == "sync":
                continue  # It counts as started when a thread gets it, a moment before the call.
            what = f"attempt {call.attempt} of step {call.key} starts at the record {call.index},"
            require(run.status_at(call.index) == "running", f"{what} after the end of its run")
            require(not run.control.is_paused(call.index), f"{what} while its run is paused")
            is_cancelled = op.cancelled_index is not None and op.cancelled_index <= call.index
            require(not is_cancelled, f"{what} after it was cancelled")


def _unlikeliness(reset: Request) -> tuple[bool, int, bool]:
    """Order the possible causes of a reset. An unanswered one may have lacked its confirmation."""
    return reset.reply is None, reset.last_index, not reset.options.get("repeat_effects")
