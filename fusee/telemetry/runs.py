"""Spans and metrics of runs and of step attempts.

They pass the output gate: each is exported only when the record that it reports has committed.
Replay appends no records, so it reports nothing, and an attempt whose outcome was lost in a crash
is never exported.
"""

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial

from opentelemetry import context, metrics, propagate, trace

from fusee.base.clock_corrections import ClockCorrections
from fusee.base.logging import logger
from fusee.base.version import __version__
from fusee.record.kinds import (
    AnyRecord,
    AttemptFailed,
    Closed,
    Completed,
    CompletionStarted,
    Outcome,
    Started,
    Status,
)
lazy from fusee.engine.gate import Gate
lazy from fusee.engine.runs.run_state import RunState
lazy from fusee.engine.steps.step_task import StepTask
lazy from fusee.executor.attempt import Attempt

LOGGER = logger("fusee")
_STEP_BUCKETS_S = [0.001 * 4**power for power in range(12)]
_RUN_BUCKETS_S = [0.001 * 4**power for power in range(17)]


@dataclass(frozen=True, slots=True)
class _OpenAttempt:
    number: int
    began_ns: int
    span: trace.Span


class RunTelemetry:
    """Reports what one engine records. Use it on the application's loop.

    An error of the application's provider is logged once, and never reaches the engine.
    """

    def __init__(
        self, gate: Gate, corrections: Callable[[], ClockCorrections] = ClockCorrections
    ) -> None:
        self._corrections = corrections
        self._gate = gate
        self._tracer = trace.get_tracer("fusee", __version__)
        meter = metrics.get_meter("fusee", __version__)
        self._runs_started = meter.create_counter("fusee.runs.started", "{run}", "Runs begun.")
        self._runs_finished = meter.create_counter("fusee.runs.finished", "{run}", "Runs ended.")
        self._run_duration = meter.create_histogram(
            "fusee.run.duration",
            "s",
            "From the start of a run to its end.",
            explicit_bucket_boundaries_advisory=_RUN_BUCKETS_S,
        )
        self._step_duration = meter.create_histogram(
            "fusee.step.duration",
            "s",
            "From the call of a step function until its outcome is recorded.",
            explicit_bucket_boundaries_advisory=_STEP_BUCKETS_S,
        )
        self._attempts: dict[str, dict[int, _OpenAttempt]] = {}
        """By run and position: the attempts whose outcome is not recorded yet."""
        self._has_failed = False

    def begin_attempt(self, attempt: Attempt) -> None:
        """Start the span of an attempt. Call it in the context that its function will run in."""
        self._guarded(partial(self._begin_attempt, attempt))

    def current_headers(self) -> dict[str, str]:
        """Return the current trace context as headers, for a step worker."""
        headers: dict[str, str] = {}
        self._guarded(lambda: propagate.inject(headers))
        return headers

    def on_append(self, run: RunState, records: Sequence[AnyRecord]) -> None:
        """A run has appended records: report them once they are committed."""
        for record in records:
            report = self._report_of(run, record)
            if report is not None:
                self._gate.when(run.last_ticket, self._guarded, report)

    def drop_attempts(self) -> None:
        """Forget the open attempts, because this engine is no longer the primary."""
        self._attempts.clear()

    def _begin_attempt(self, attempt: Attempt) -> None:
        task = attempt.task
        headers = task.started.trace_context
        parent = propagate.extract(headers)
        of_run = self._attempts.setdefault(task.run_key, {})
        opened = of_run.get(task.position)
        if opened is None or opened.number != attempt.attempt:
            attributes = {
                **_attributes_of(task, task.started),
                "fusee.journal.position": task.position,
                "fusee.step.attempt": attempt.attempt,
            }
            span: trace.Span = trace.INVALID_SPAN
            if headers:  # Without a parent, each step of a run would be a trace of its own.
                span = self._tracer.start_span(f"step {task.name}", parent, attributes=attributes)
            opened = of_run[task.position] = _OpenAttempt(attempt.attempt, time.time_ns(), span)
        # The attempt has a context of its own, so there is nothing to detach.
        context.attach(trace.set_span_in_context(opened.span, parent))

    def _report_of(self, run: RunState, record: AnyRecord) -> Callable[[], None] | None:
        match record:
            case Completed() | AttemptFailed() | CompletionStarted():
                opened = self._take_attempt(run.key, record.position)
                if opened is None:
                    return None  # A sleep or a wait, or a step that ran on an earlier primary.
                is_value = isinstance(record, CompletionStarted) or (
                    isinstance(record, Completed) and record.outcome == Outcome.VALUE
                )
                workflow = run.facts().workflow
                return partial(self._end_attempt, workflow, opened, is_value, time.time_ns())
            case Started():
                return partial(self._runs_started.add, 1, {"fusee.workflow": record.workflow})
            case Closed():
                self._attempts.pop(run.key, None)
                return partial(self._end_run, _attributes_of(run, run.facts()), run.facts(), record)
            case _:
                return None

    def _take_attempt(self, key: str, position: int) -> _OpenAttempt | None:
        of_run = self._attempts.get(key, {})
        opened = of_run.pop(position, None)
        if not of_run:
            self._attempts.pop(key, None)
        return opened

    def _end_attempt(
        self, workflow: str, opened: _OpenAttempt, is_value: bool, end_ns: int
    ) -> None:
        labels = {
            "fusee.workflow": workflow,
            "fusee.outcome": "completed" if is_value else "failed",
        }
        self._step_duration.record(max(0, end_ns - opened.began_ns) / 1e9, labels)
        if not is_value:
            opened.span.set_status(trace.StatusCode.ERROR)
        opened.span.end(end_ns)

    def _end_run(self, attributes: dict[str, str | int], started: Started, closed: Closed) -> None:
        """A run may outlive many processes, so its span is made when it ends."""
        status = Status(closed.status)
        labels = {"fusee.workflow": started.workflow, "fusee.outcome": status.name.lower()}
        self._runs_finished.add(1, labels)
        self._run_duration.record(max(0, closed.at_us - started.at_us) / 1e6, labels)
        if not started.trace_context:
            return
        span = self._tracer.start_span(
            f"run {started.workflow}",
            propagate.extract(started.trace_context),
            trace.SpanKind.CONSUMER,
            {**attributes, **labels},
            start_time=self._corrections().real_us(started.at_us) * 1000,
        )
        if status not in (Status.COMPLETED, Status.CONTINUED):
            span.set_status(trace.StatusCode.ERROR)
        span.end(self._corrections().real_us(closed.at_us) * 1000)

    def _guarded(self, report: Callable[[], None]) -> None:
        try:
            report()
        except Exception:
            if not self._has_failed:
                self._has_failed = True
                LOGGER.exception(
                    "the OpenTelemetry provider raised an error; runs are not affected, and"
                    " further errors will not be logged"
                )


def _attributes_of(run: RunState | StepTask, facts: Started) -> dict[str, str | int]:
    return {
        "fusee.run.id": run.workflow_id,
        "fusee.run.ordinal": run.ordinal,
        "fusee.workflow": facts.workflow,
        "fusee.workflow.version": facts.version,
    }
