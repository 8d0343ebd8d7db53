"""Replay the runs of a run table, and say how the code differs from their journals.

The engine's own code replays the runs, on an in-memory log. No step runs, no timer fires, and
nothing is stored.
"""

from collections.abc import Collection, Generator, Iterable, Sequence
from contextlib import contextmanager
from random import Random

import msgspec

from fusee.base.clock_corrections import ClockCorrections
from fusee.base.diagnostics.entry import Finding, Line
from fusee.base.diagnostics.policy import DEFAULT_POLICY, Policy, entry_of, hold_text
from fusee.base.diagnostics.tracker import Tracker
from fusee.base.errors import NonDeterminism, PayloadError
from fusee.base.logging import claiming, emit
from fusee.engine.commands.clock import load_corrections
from fusee.engine.commands.query import view_of
from fusee.engine.core import Core
from fusee.engine.encryption.policy import KEY_MISSING
from fusee.engine.program import DetailedReason, Program, detailed
from fusee.engine.reports.list_types import NO_CODE
from fusee.engine.runs.inherited_signals import read_signals
from fusee.engine.runs.lifecycle import unload
from fusee.engine.runs.run_state import FinishedRun, Hold, RunState, records_of
from fusee.engine.scheduler import RunScheduler
from fusee.engine.turns.accepted_inputs import Refusal
from fusee.executor.finding_router import FindingRouter
from fusee.guards.install import install_guards
from fusee.io.host.clock import SystemClock
from fusee.io.host.environment import Environment
from fusee.journal.control import read_control
from fusee.journal.history import build_history
from fusee.journal.input_findings import input_findings
from fusee.journal.links import ChildLimits
from fusee.journal.machine import USUAL_LIMITS, JournalLimits, Machine
from fusee.loop.asyncgens import AsyncgenHooks
from fusee.loop.current_loop import RunningLoop
from fusee.loop.install import install_run_semantics
from fusee.node.memory_log import memory_node
from fusee.record.kinds import NextStart, Stage, Status, is_unchecked
from fusee.sdk.activation import Activation
from fusee.sdk.loader import Loader
from fusee.sdk.registry import Registry
from fusee.sdk.schedules.operations import refusal_of_input
from fusee.values.failure.recorded import text_of
lazy from fusee.engine.runs.run_table import RunTable
lazy from fusee.engine.steps.step_task import StepTask

DIFFERS = DetailedReason("differs")
"""The reason for a run that no engine would hold, but that would go on otherwise than it has."""
NEVER_READABLE = DetailedReason("never-readable")
"""The reason for an input that the code cannot decode, and that no build is proven to accept."""
NOT_THE_CODE = ("damaged-journal", NEVER_READABLE)
"""The reasons of holds that every build would have, so that a deploy check passes over them. A
replica may also have only a part of a reset's copy."""
_NO_GROUP = bytes(16)
_ENDED_BY_CODE = (Status.COMPLETED, Status.FAILED, Status.CANCELLED, Status.CONTINUED)


class ReplayOptions(msgspec.Struct, frozen=True, kw_only=True):
    """The settings of an engine that can change the outcome of a replay."""

    policy: Policy = DEFAULT_POLICY
    journal_limits: JournalLimits = USUAL_LIMITS
    child_limits: ChildLimits | None = None
    checks_inputs: bool = True
    build: str | None = None
    accepted_builds: Sequence[str] = ()
    public_url: str | None = None
    is_open_only: bool = False
    """Whether `Replay.all` leaves out the runs that have ended."""
    corrections: ClockCorrections | None = None
    """Those of group time, if the table does not have them."""


class ReplayResult(msgspec.Struct):
    """What the replays of some runs have found."""

    same: int = 0
    different: dict[str, str] = {}
    """The difference, by run key."""
    without_code: list[str] = []
    """Runs of workflows that were not given."""
    missing_key: str = ""
    """The ID of an encryption key that a run needs, and that was not given."""
    changed_inputs: dict[str, str] = {}
    """By run key, how the inputs of a run in `same` differ."""
    warnings: list[Finding] = []
    """The other diagnostics of the replays that are no errors."""

    def log_warnings(self, policy: Policy) -> None:
        """Log the `warnings`, by the rule that an engine has."""
        tracker = Tracker(policy, SystemClock().wall_us)
        for finding in self.warnings:
            emit(tracker.note(finding))


class NoSteps:
    """A step executor for replays, which starts no step."""

    has_overruns = False

    def start(self, task: StepTask) -> None:
        """Start nothing."""

    def cancel(self, task: StepTask) -> None:
        """Do nothing, because no step was started."""

    def withdraw(self, tasks: Collection[StepTask]) -> list[StepTask]:
        """Return no task, because none waits."""
        return []

    def keep_slot(self, run_key: str, queue: str, free: object) -> None:
        """Do nothing, because no step was started."""

    def cut_off(self) -> None:
        """Do nothing, because no step was started."""


def _is_open(run: RunState | FinishedRun) -> bool:
    return isinstance(run, RunState) and run.is_open


class Replay:
    """Replays the runs of one table."""

    def __init__(
        self,
        registry: Registry,
        table: RunTable,
        options: ReplayOptions | None = None,
        environment: Environment | None = None,
    ) -> None:
        options, environment = options or ReplayOptions(), environment or Environment()
        self._policy = options.policy
        self._is_open_only = options.is_open_only
        self._registry = registry
        self._findings: list[Finding] = []
        """Those of the run that is being replayed."""
        self._program: Activation | None = None
        self._has_begun = False
        """Whether its journal has a turn."""
        self._next_start: NextStart | None = None
        self._load = Loader(
            registry,
            lambda: self._core,
            environment.entropy,
            environment.python,
            options.public_url,
        ).load
        # Only the default errors stop a replay. `_turns_of` judges the other findings at its end.
        actions = options.policy.actions.items()
        policy = Policy(False, {code: one for code, one in actions if one != "error"})
        self._core = Core(
            memory_node(_NO_GROUP, environment.clock),
            table=table,
            steps=NoSteps(),
            load_program=self._loaded,
            random=Random(0),
            write_log=self._collect,
            diagnostics=Tracker(policy, environment.clock.wall_us),
            journal_limits=options.journal_limits,
            child_limits=options.child_limits,
            checks_inputs=options.checks_inputs,
            build=options.build,
            accepted_builds=options.accepted_builds,
        )
        load_corrections(self._core)
        if options.corrections is not None:
            self._core.adopt_corrections(options.corrections)
        self._scheduler = RunScheduler(self._core, RunningLoop)

    def _collect(self, lines: Sequence[Line]) -> None:
        """Keep what the replay finds. What the code does beyond its journal does not count."""
        findings = (line for line in lines if isinstance(line, Finding) and line.text)
        self._findings += (one for one in findings if entry_of(one.code).is_of_replay)

    def _loaded(self, run: RunState, machine: Machine) -> Program | Hold:
        loaded, self._has_begun = self._load(run, machine), machine.history is not None
        self._program = loaded if isinstance(loaded, Activation) else None
        self._next_start = None if run.control is None else run.control.state.next_start
        return loaded

    def all(self, workflow_id: str | None = None) -> ReplayResult:
        """Replay every run, open or finished, or every run of one ID."""
        table = self._core.table
        if workflow_id is None:
            runs = list(table.all())
        else:
            ordinals = range(1, table.last_ordinal(workflow_id) + 1)
            runs = [run for n in ordinals if (run := table.find(workflow_id, n)) is not None]
        return self._each([run for run in runs if not self._is_open_only or _is_open(run)])

    def copies(self, runs: Iterable[RunState]) -> ReplayResult:
        """Replay the runs of another table, without changing them."""
        return self._each([view_of(self._core, run) for run in runs])

    @contextmanager
    def hooks(self) -> Generator[None]:
        """Prepare the thread for workflow code. No other code may run on it within the block."""
        install_run_semantics()
        install_guards()
        hooks = AsyncgenHooks()
        hooks.ensure()
        try:
            with claiming(FindingRouter(self._core).claim):
                yield
        finally:
            hooks.restore()

    def _each(self, runs: Sequence[RunState | FinishedRun]) -> ReplayResult:
        result = ReplayResult()
        with self.hooks():
            for found in runs:
                self._count(f"{found.workflow_id}/{found.ordinal}", self._at_once(found), result)
        return result

    def _at_once(self, found: RunState | FinishedRun) -> Hold | None:
        turns = self._turns_of(found)
        try:
            while True:
                next(turns)
        except StopIteration as end:
            difference: Hold | None = end.value
            return difference

    def _count(self, key: str, difference: Hold | None, result: ReplayResult) -> None:
        if difference is None:
            inputs, others = self._inputs_and_others()
            result.same += 1
            result.warnings += others
            if inputs:
                result.changed_inputs[key] = inputs[0].text
        elif difference.reason == NO_CODE:
            result.without_code.append(key)
        elif difference.reason.startswith(KEY_MISSING):
            result.missing_key = difference.reason.partition(":")[2]
        else:
            result.different[key] = difference.text

    def _inputs_and_others(self) -> tuple[list[Finding], list[Finding]]:
        """Return the last replay's findings about changed inputs, and its other findings."""
        changed = None if self._program is None else self._program.machine.changed_inputs
        inputs = [] if changed is None else input_findings(changed)
        codes = {one.code for one in inputs}
        return inputs, [one for one in self._findings if one.code not in codes]

    def turns_of(self, found: RunState | FinishedRun) -> Generator[None, None, Hold | None]:
        """Replay one run, and yield after each turn. Return why the code cannot continue it.

        That includes the inputs of the runs that it has yet to start. Advance and close the
        generator within `hooks`.
        """
        held = yield from self._turns_of(found)
        if not isinstance(found, RunState) or (program := self._program) is None:
            return held
        refusal = program.refusal or (None if held else self._refusal_of_next(found, program))
        if refusal is None:
            return held
        return Hold("decode" if refusal.was_accepted else NEVER_READABLE, refusal.text)

    def _refusal_of_next(self, run: RunState, program: Activation) -> Refusal | None:
        """Return why the next run of a schedule, or of a debounced start, could not begin."""
        if program.schedule_state is not None:
            return refusal_of_input(program, program.schedule_state)
        if (asked := self._next_start) is None:
            return None
        try:
            if (workflow := self._registry.find(run.facts().workflow, asked.version)) is not None:
                workflow.signature.check_stored(asked.input)
        except PayloadError as error:
            text = f"the run that follows {run.key} cannot decode its input: {text_of(error)}"
            return Refusal(text, not is_unchecked(asked.headers))
        return None

    def _turns_of(self, found: RunState | FinishedRun) -> Generator[None, None, Hold | None]:
        """Replay one run, and yield after each turn. Return how it differs, if it does."""
        core, self._program, self._findings = self._core, None, []
        run = found if isinstance(found, RunState) and found.is_open else view_of(core, found)
        run.viewing = True  # Replay it even if it is paused, and ignore its deadline.
        run.skips_inputs = False
        # The code of an open run may have failed already, while its last steps are running.
        is_running = run is found and read_signals(run)[2] == Stage.RUNNING
        must_not_fail = is_running or run.closed_status in (Status.COMPLETED, Status.CONTINUED)
        try:
            while self._take_turn(run):
                yield
            if run.held is not None:
                return run.held
            if text := self._goes_on(run) or (self._failure(run) if must_not_fail else ""):
                return Hold(DIFFERS, text)
        finally:
            unload(core, run)
        inputs, others = self._inputs_and_others()
        policy = self._policy.of_run(run.facts().rules, run.accepted_codes)
        for finding in (*inputs, *others):
            if policy.stops(finding.code, is_strict=finding.is_strict):
                return Hold(detailed("diagnostic", finding.code), hold_text(finding))
        return None

    def _take_turn(self, run: RunState) -> bool:
        """Take a turn of this run alone, and return whether its journal has more."""
        ready = self._core.ready
        self._core.queue(run)
        self._scheduler.run_turns(1)
        is_queued = run.queued
        while ready:  # Its messages may have woken other runs.
            ready.pop().queued = False
        return is_queued and (run.program is None or run.program.machine.history is not None)

    @property
    def source(self) -> str:
        """The line at which the code of the last replay has differed or ended, if it is known."""
        if (program := self._program) is None:
            return ""
        if isinstance(mismatch := program.machine.mismatch, NonDeterminism):
            return mismatch.source
        return "" if program.ending is None else program.ending.called.source

    @property
    def scheduled_input(self) -> bytes:
        """The input of the runs that it starts, if the last replay was that of a schedule."""
        state = None if self._program is None else self._program.schedule_state
        return b"" if state is None or state.definition is None else state.definition.input

    def _failure(self, run: RunState) -> str:
        """Return a message if this code has failed after the run's last recorded operation."""
        program = self._program
        if program is None or program.ending is None or program.ending.status != Status.FAILED:
            return ""
        if not (program.machine.position and self._has_begun):
            return ""  # The run may never have begun, so the old code might fail too.
        return (
            f"run {run.key} did not fail after operation {program.machine.position} of its journal,"
            f" but the code {program.ending.text}"
        )

    def _goes_on(self, run: RunState) -> str:
        """Return a message if the recorded run had ended where this code continues."""
        if run.closed_status not in _ENDED_BY_CODE or self._program is None:
            return ""
        if self._program.ending is not None:
            return ""
        turns = records_of(run)
        if read_control(turns).needs_slot:
            return ""  # Its queue has ended it, and not its code.
        if run.closed_status == Status.CANCELLED and not build_history(turns).has_turns:
            return ""  # It has ended before its code began (CT-16).
        ended = Status(run.closed_status).name.lower()
        return (
            f"run {run.key} {ended} after operation {self._program.machine.position} of its "
            "journal, but the code continues: an operation was added at the end; register "
            "the old code under its version"
        )
