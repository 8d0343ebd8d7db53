"""Count runs and steps from their committed records, and time a sample of the commits.

A step pays only for one entry in a list. `count_committed` reads that list later, and only as far
as the gate has opened. Replay appends no records, so it counts nothing (MX-4).

Reading the clock for each step would cost too much. So after each `count_committed` the next few
appends and step functions are timed: all of them on a quiet engine, few on a busy one (MX-5).
"""

from bisect import bisect_right
from collections.abc import Callable, Sequence
from operator import itemgetter

import msgspec

from fusee.base.measurements import WRITE_SAMPLES_MAX, Histogram, Measurements, WorkflowMeasurements
from fusee.record.kinds import (
    SCHEDULED_READ_ONLY,
    AnyRecord,
    AttemptFailed,
    Closed,
    Completed,
    Drawn,
    OpKind,
    Outcome,
    Scheduled,
    SignalReceived,
    Started,
    Status,
)
from fusee.record.schedules import SCHEDULE_ID_PREFIX, SCHEDULE_WORKFLOW
lazy from fusee.base.ids import Ticket
lazy from fusee.engine.gate import Gate
lazy from fusee.engine.runs.run_state import RunState

type Appended = tuple[Ticket, RunState, Sequence[AnyRecord]]

SAMPLES_MAX = 8
"""How many appends, and how many step functions, are timed after each `count_committed`."""
_UNREPORTED = WorkflowMeasurements()
"""Takes the counts of the built-in workflow of schedules, which are not the user's work."""
_OUTCOME_LABELS: dict[int, str] = {status: status.name.lower() for status in Status}


class Meter:
    """Measures the work of one `Core`. Not thread-safe: use it on the core's thread."""

    __slots__ = (
        "_append_samples_left",
        "_appended",
        "_gate",
        "_is_blocking",
        "_monotonic_ns",
        "_not_steps",
        "add",
        "hold_count",
        "measurements",
        "step_samples_left",
    )

    def __init__(
        self, measurements: Measurements, gate: Gate, monotonic_ns: Callable[[], int]
    ) -> None:
        self.measurements = measurements
        self.hold_count = 0
        """How often a run has been held."""
        self.step_samples_left = self._append_samples_left = SAMPLES_MAX
        self.add: Callable[[Appended], None] = self._add_timed
        """Takes each appended group. Between samples this is the list's own `append`."""
        self._gate = gate
        self._is_blocking = False
        self._monotonic_ns = monotonic_ns
        self._appended: list[Appended] = []
        self._not_steps: dict[RunState, set[int]] = {}
        """Positions of sleeps, messages and updates, whose outcomes look like those of steps."""

    def time_block[**P, T](self, work: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
        """Call `work`, and count its time as one for which the engine has blocked the loop."""
        if self._is_blocking:
            return work(*args, **kwargs)
        self._is_blocking, began_ns = True, self._monotonic_ns()
        try:
            return work(*args, **kwargs)
        finally:
            self._is_blocking = False
            self.measurements.loop_block.observe((self._monotonic_ns() - began_ns) / 1e9)

    def count_committed(self) -> None:
        """Count the records that have committed since the last call, and take new samples."""
        appended = self._appended
        count = bisect_right(appended, self._gate.committed, key=itemgetter(0))
        self._count(appended[:count])
        del appended[:count]
        self.step_samples_left = self._append_samples_left = SAMPLES_MAX
        self.measurements.write_samples_left = WRITE_SAMPLES_MAX
        self.add = self._add_timed

    def end_reign(self) -> None:
        """Drop the records that are not known to be committed: another replica leads."""
        self.count_committed()
        self._appended.clear()
        self._not_steps.clear()

    def timer_fired(self, run: RunState, position: int, late_us: int) -> None:
        """Measure the lateness of a timer that is about to fire."""
        self.measurements.timer_lateness.observe(late_us / 1e6)
        op = None if run.program is None else run.program.pending.get(position)
        if op is not None and op.kind is OpKind.SLEEP:
            self._not_steps.setdefault(run, set()).add(position)

    def skip_outcome(self, run: RunState, position: int) -> None:
        """Do not count the outcome that is about to be appended for a position as a step's."""
        self._not_steps.setdefault(run, set()).add(position)

    def note_not_step(self, run: RunState, position: int) -> None:
        """Leave the outcome that was just appended for this position out of the step counts."""
        self._not_steps.setdefault(run, set()).add(position)

    def count_unread(self, unread: tuple[str, int]) -> None:
        """Count the signals that a run of a workflow has closed without reading."""
        workflow, count = unread
        self.measurements.of_workflow(workflow).signals_unread += count

    def begin_step_sample(self) -> int:
        """Use up one of `step_samples_left`; return the time to pass to `end_step_sample`."""
        self.step_samples_left -= 1
        return self._monotonic_ns()

    def end_step_sample(self, workflow: str, began_ns: int) -> None:
        """Record the duration of a sampled step function that returned, raised or timed out."""
        counters = self.measurements.of_workflow(workflow)
        counters.step_duration.observe((self._monotonic_ns() - began_ns) / 1e9)

    # ------------------------------------------------------------ counting

    def _count(self, appended: list[Appended]) -> None:
        """This loop sees two records of each step, so it handles those without any call."""
        of_workflow, not_steps = self.measurements.of_workflow, self._not_steps
        counters, last_run = of_workflow(""), None
        step, value = OpKind.STEP, Outcome.VALUE
        for _, run, records in appended:
            if run is not last_run:
                workflow, last_run = (run.started or run.facts()).workflow, run
                counters = _UNREPORTED if workflow == SCHEDULE_WORKFLOW else of_workflow(workflow)
            for record in records:
                if type(record) is Completed:
                    if record.outcome is value and run not in not_steps:
                        counters.steps_completed += 1
                        continue
                elif type(record) is Scheduled and record.op is step:
                    continue
                self._count_record(counters, run, record)

    def _count_record(
        self, counters: WorkflowMeasurements, run: RunState, record: AnyRecord
    ) -> None:
        if isinstance(record, Started):
            counters.runs_started += 1
        elif type(record) is Closed:
            counters.runs_finished[_OUTCOME_LABELS[record.status]] += 1
            self._not_steps.pop(run, None)
        elif type(record) is Drawn and record.op == OpKind.SCHEDULE_EVENT:
            # A schedule records its starts and misses, so that a replay counts none twice (SC-7).
            events = self.measurements.of_schedule(run.workflow_id.removeprefix(SCHEDULE_ID_PREFIX))
            events.update(msgspec.json.decode(record.value, type=dict[str, int]))
        elif type(record) is AttemptFailed:
            counters.step_retries += 1
        elif type(record) is Scheduled and record.op in (OpKind.MESSAGE, OpKind.UPDATE):
            self._not_steps.setdefault(run, set()).add(record.position)
        elif type(record) is Completed and not self._take_not_step(run, record.position):
            # The other outcomes are those of waits.
            counters.steps_completed += record.outcome == Outcome.VALUE
            counters.steps_failed += record.outcome == Outcome.FAILURE

    def _take_not_step(self, run: RunState, position: int) -> bool:
        positions = self._not_steps.get(run)
        if positions is None or position not in positions:
            return False
        positions.remove(position)
        if not positions:
            del self._not_steps[run]
        return True

    # ------------------------------------------------------------ timing commits

    def _add_timed(self, appended: Appended) -> None:
        self._appended.append(appended)
        self._append_samples_left -= 1
        if not self._append_samples_left:
            self.add = self._appended.append
        ticket, _, records = appended
        sample = self._monotonic_ns(), self._histograms_of(records)
        self._gate.when(ticket, self._end_commit_sample, sample)

    def _histograms_of(self, records: Sequence[AnyRecord]) -> list[Histogram]:
        """Return a histogram for the commit, and one for whatever waits for it."""
        measurements = self.measurements
        found = [measurements.commit_duration]
        for record in records:
            if type(record) is Scheduled:
                if record.op == OpKind.STEP and not record.flags & SCHEDULED_READ_ONLY:
                    found.append(measurements.step_gate_wait)
            elif isinstance(record, Started) or (
                type(record) is SignalReceived and not record.sender
            ):
                found.append(measurements.output_gate_wait["ack"])
            elif type(record) is Closed:
                found.append(measurements.output_gate_wait["result"])
        return found

    def _end_commit_sample(self, sample: tuple[int, list[Histogram]]) -> None:
        began_ns, histograms = sample
        duration_s = (self._monotonic_ns() - began_ns) / 1e9
        for histogram in histograms:
            histogram.observe(duration_s)
