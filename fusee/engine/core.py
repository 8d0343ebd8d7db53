"""The state that all parts of the engine share: runs, ready queue, gate and timers.

`Core` also has the primitives that change this state: append records, queue a run, arm a timer. It
calls no other part of the engine. Those are functions that take a `Core`, and `scheduler` drives
them. `wake` tells the runtime that there is work to do.

Only `fusee.engine` assigns the fields of `Core`. Other packages pass arguments or call methods.
"""

from collections import deque
from collections.abc import Callable, Iterable, Sequence
from typing import Protocol

from fusee.base.checksum import shard_of
from fusee.base.clock_corrections import NO_CORRECTIONS, ClockCorrections
from fusee.base.diagnostics.entry import Finding, Line
from fusee.base.diagnostics.policy import DEFAULT_POLICY
from fusee.base.diagnostics.tracker import Tracker
from fusee.base.limits import WEIGHED_BYTES_MIN
from fusee.engine.background import BackgroundJobs, Job
from fusee.engine.encryption.encryption_state import EncryptionState
from fusee.engine.gate import Gate
from fusee.engine.outbox.links import closing_marks
from fusee.engine.runs.hidden_runs import HiddenRuns
from fusee.engine.runs.run_state import Hold, RunState
from fusee.engine.runs.run_table import RunTable
from fusee.engine.timers import TimerKey, Timers
from fusee.engine.turns.turn_monitor import TurnMonitor
from fusee.engine.turns.turn_split import CHUNK_BYTES_MAX, Messages, split_turn
from fusee.journal.links import ChildLimits, Links
from fusee.journal.machine import USUAL_LIMITS, JournalLimits, Machine
from fusee.record.group import CLOSES, ENCODED_MARKS, encode_records
from fusee.record.kinds import AnyRecord, BuildChanged, QueueOptions, Started
lazy from fusee.base.fleets import FleetView
lazy from fusee.base.ids import ShardId, Ticket
lazy from fusee.base.measurements import QueueUsage
lazy from fusee.engine.commit_log import CommitLog
lazy from fusee.engine.meter import Meter
lazy from fusee.engine.program import PendingOp, Program, RandomSource
lazy from fusee.engine.runs.run_index import IndexMiss
lazy from fusee.engine.steps.permits import PermitTable
lazy from fusee.engine.steps.step_task import StepExecutor, StepTask
lazy from fusee.journal.control import ControlState
lazy from fusee.journal.history import History
lazy from fusee.journal.pieces import Scan


def _discard_lines(lines: Sequence[Line]) -> None:
    """Discard log lines."""


def _stay_idle() -> None:
    """Do nothing: without a pump, the owner of the core runs the turns itself."""


def _ignore_failure(failure: tuple[str, str]) -> None:
    """Ignore a failure that no caller waits for."""


class CrashGuard(Protocol):
    """Looks for crash loops among the runs that a reign inherits; see `residency.crash_loop`."""

    def defers(self, run: RunState, history: History | None) -> bool:
        """Return whether a run must not be loaded now."""
        ...

    def review(self, run: RunState) -> None:
        """End the trial of a run that has finished its interrupted work, or suspend it."""
        ...

    def delays(self, task: StepTask, start: Callable[[], None]) -> bool:
        """Return whether a step that has its permits must wait. The guard then calls `start`."""
        ...

    def on_timer(self) -> None:
        """Handle the timer at `TRIAL_POSITION`."""
        ...

    def end_takeover(self) -> None:
        """Note that no more inherited runs will be found."""
        ...

    @property
    def stall_suspects(self) -> int:
        """How many runs are suspected of stalling their primaries."""
        ...

    def forget(self, runs: Iterable[RunState]) -> None:
        """End the trials of runs that this reign will not execute."""
        ...

    def end_trials(self) -> None:
        """End all trials, because the reign is about to end without a crash."""
        ...


class MessageQueue(Protocol):
    """Takes the messages that a worker sends through its server: `outbox.remote.RemoteOutbox`."""

    awaited: dict[tuple[str, int], list[Callable[[None], object]]]
    """By closed run, the actions that wait until its outbox is empty."""
    is_inheriting: Callable[[], bool]
    """Returns whether the worker is still loading the outboxes of shards that it has gained."""

    def post_requests(self, run: RunState, links: Links) -> None:
        """Take the new messages of an open run."""
        ...

    def post_closing(self, run: RunState, links: Links) -> None:
        """Take the new messages of a closed run."""
        ...


class RunQueues(Protocol):
    """Keeps the runs of queues in step with their admitter: `queues.runs.QueuedRuns`."""

    def resolve(
        self, workflow: str, version: str, given: QueueOptions | None
    ) -> QueueOptions | None:
        """Return the given queue of a start, or else its workflow's. Raises `CommandRefusal`."""
        ...

    def check_ancestors(
        self, workflow_id: str, options: QueueOptions, slots: Sequence[tuple[str, int]]
    ) -> None:
        """Refuse a child that needs room under a bound which these slots fill (QU-7)."""
        ...

    def plan(
        self,
        workflow_id: str,
        started: Started,
        following: Sequence[AnyRecord],
        replaced: RunState | None,
    ) -> Sequence[AnyRecord]:
        """Return the records that follow `started` if the run has a queue, else `following`.

        `replaced` is the open run that the start will terminate. Raises `CommandRefusal` if the
        queue refuses the run, and on a worker `IndexMiss`.
        """
        ...

    def note_start(self, run: RunState, following: Sequence[AnyRecord]) -> None:
        """Follow a start whose records `plan` has returned, and give the run a turn if needed."""
        ...

    def note(self, run: RunState, records: Sequence[AnyRecord]) -> None:
        """Follow the `Queued` records among those that a run appends."""
        ...

    def note_turn(self, run: RunState, records: Sequence[AnyRecord]) -> None:
        """Follow a turn of a run that has called a child, and may have a slot (QU-17)."""
        ...

    def take_waiting_parents(self) -> Sequence[RunState]:
        """Return the runs to park now, because their children may need their slots (QU-17)."""
        ...

    def note_end(self, run: RunState) -> None:
        """Free the slot of a run that has ended, if it has one."""
        ...

    def note_stored(self, run: RunState) -> None:
        """Note that an open run has left memory."""
        ...

    def settle(self, run: RunState, state: ControlState) -> None:
        """Have a run without a slot join its queue, leave it, or end, as its state demands."""
        ...

    def usage(self) -> dict[str, QueueUsage]:
        """Return the figures of each queue for the metrics. A worker has none."""
        ...

    def deadlocks(self) -> Sequence[str]:
        """Describe each known cycle of runs that wait for each other's slots (QU-16)."""
        ...

    def search_deadlocks(self) -> Scan[bool]:
        """Lend slots and update `deadlocks`. Return whether another search must follow."""
        ...

    def expects_loans(self) -> bool:
        """Return whether a slot was lent so recently that further deadlocks are likely."""
        ...

    def on_timer(self) -> None:
        """Handle the timer at `QUEUES_POSITION`."""
        ...


class Wakeup:
    """What decides when the pump iterates next. The pump resets both flags.

    They are attributes and not methods, because each step uses them.
    """

    __slots__ = ("has_answered", "is_awake")

    def __init__(self) -> None:
        self.is_awake = False
        """The pump is running turns or is about to, so `Core.wake` is not needed."""
        self.has_answered = False
        """A caller has got its answer in this iteration, and needs the event loop (SP-2)."""


class Core:
    """The engine's state. One per process and directory, owned by one thread."""

    __slots__ = (
        "accepted_builds",
        "background",
        "build",
        "build_record",
        "checks_inputs",
        "child_limits",
        "closing",
        "corrections",
        "corrections_reign",
        "crash_guard",
        "detached",
        "diagnostics",
        "draining",
        "encryption",
        "fails_held_waits",
        "fleets",
        "gate",
        "has_left_calls",
        "hidden",
        "is_paused",
        "journal_limits",
        "leaked_tasks",
        "load_program",
        "log",
        "meter",
        "on_append",
        "on_hold",
        "on_unobserved_failure",
        "permits",
        "policy",
        "queues",
        "random",
        "ready",
        "reign_began_us",
        "remote",
        "replaying",
        "shards",
        "signal_callers",
        "starting",
        "steps",
        "storage_full",
        "table",
        "timers",
        "wake",
        "wakeup",
        "watch",
        "write_log",
    )

    def __init__(  # noqa: PLR0915 - it only lists the fields
        self,
        log: CommitLog,
        *,
        table: RunTable,
        steps: StepExecutor,
        load_program: Callable[[RunState, Machine], Program | Hold],
        random: RandomSource,
        write_log: Callable[[Sequence[Line]], None] = _discard_lines,
        diagnostics: Tracker | None = None,
        journal_limits: JournalLimits = USUAL_LIMITS,
        child_limits: ChildLimits | None = None,
        permits: PermitTable[StepTask] | None = None,
        defers_encryption: bool = False,
        checks_inputs: bool = True,
        build: str | None = None,
        accepted_builds: Sequence[str] = (),
        fails_held_waits: bool = False,
    ) -> None:
        self.accepted_builds = accepted_builds
        """The setting `accept_inputs_for`."""
        self.build = build
        """The build of the application whose code this engine runs, or None if it is unknown."""
        self.build_record = BuildChanged(build or "")
        self.journal_limits = journal_limits
        self.checks_inputs = checks_inputs
        self.diagnostics = diagnostics or Tracker(DEFAULT_POLICY, log.now_us)
        self.policy = self.diagnostics.policy
        self.child_limits = child_limits or ChildLimits()
        self.log = log
        self.steps = steps
        self.load_program = load_program
        self.wake: Callable[[], None] = _stay_idle
        """Asks the pump for an iteration."""
        self.wakeup = Wakeup()
        self.random = random
        """The source of the jitter in retry delays."""
        self.write_log = write_log
        """Emits log lines. Call it through the gate, so that they report only committed state."""
        self.meter: Meter | None = None
        """Counts the work for metrics; None unless the engine has a health endpoint."""
        self.on_append: Callable[[RunState, Sequence[AnyRecord]], None] | None = None
        """Sees each group of records after it is appended, under the run's `last_ticket`."""
        self.on_unobserved_failure: Callable[[tuple[str, str]], object] = _ignore_failure
        """Called with the key and the error of a run that failed while no caller waited for it."""
        self.fails_held_waits = fails_held_waits
        """Whether a wait for a held run raises `RunHeld`. In memory, no deploy can free it."""
        self.on_hold: Callable[[RunState], None] | None = None
        """Called when a run has been held."""
        self.shards: set[int] | None = None
        """The shards whose runs a worker executes now; None outside server mode. See `owns`."""
        self.remote: MessageQueue | None = None
        """Takes all messages between runs on a worker; None in any other engine."""
        self.signal_callers: dict[str, dict[Callable[[], object], None]] = {}
        """By workflow ID, the callbacks of the calls that wait for a finishing run (SG-8)."""
        self.table = table
        self.gate = Gate()
        self.hidden = HiddenRuns(log, table, self.gate, self.wake)
        self.timers = Timers()
        self.ready: deque[RunState] = deque()
        self.background = BackgroundJobs()
        self.replaying: dict[RunState, Job] = {}
        """The queued runs that are not in `ready`, each with the job that loads it (BG-3)."""
        self.starting: deque[tuple[Core, RunState, PendingOp]] = deque()
        """Steps that start after the current turns: they are read-only or already committed."""
        self.draining = False
        """No turn runs and no step starts, because the engine is closing or is not the primary."""
        self.fleets: FleetView | None = None
        """Set on a worker while its server has fleets."""
        self.closing = False
        """The engine is closing. No change of role ends `draining` any more."""
        self.is_paused = False
        """The directory was restored. No turn runs and no timer fires until a resume (AR-8)."""
        self.has_left_calls = False
        """A server has left stored calls in the directory, which an engine does not execute."""
        self.watch = TurnMonitor()
        self.crash_guard: CrashGuard | None = None
        """Set from the start of a reign until its inherited runs have proved harmless."""
        self.storage_full = False
        self.permits = permits
        """The executor's table of limits; None if the engine runs no steps."""
        self.queues: RunQueues | None = None
        """None unless the engine leads or is a worker, and a queue exists."""
        self.reign_began_us = 0
        """When this engine began to run workflows: at its opening, or as the primary."""
        self.corrections = NO_CORRECTIONS
        """Converts between group time and real time (TM-4)."""
        self.corrections_reign: int | None = None
        """The last reign that has loaded the corrections."""
        self.encryption = EncryptionState(table, is_deferred=defers_encryption)
        self.detached: deque[tuple[RunState, Program]] = deque()
        """Programs that were removed from their runs and still have to be unwound."""
        self.leaked_tasks = 0
        """How many workflow tasks have refused to unwind. Their memory is leaked."""

    # ------------------------------------------------------------ wiring

    def attach_pump(self, wake: Callable[[], None]) -> None:
        """Call `wake` whenever there is work for the pump."""
        self.wake = self.hidden.wake = wake

    def restrict_to(self, shards: set[int], steps: StepExecutor) -> None:
        """Execute only the runs of `shards`, which the worker keeps up to date, through `steps`."""
        self.shards, self.steps = shards, steps

    def replace_permits(self, permits: PermitTable[StepTask] | None) -> None:
        """Take permits from another table: a worker's remote one, or that of a server's reign."""
        self.permits = permits

    def replace_hidden(self, hidden: HiddenRuns) -> None:
        """Write hidden records through the log of a server's new reign."""
        self.hidden = hidden

    def replace_queues(self, queues: RunQueues | None) -> None:
        """Use the queues of a new reign, or none."""
        self.queues = queues

    def replace_fleets(self, fleets: FleetView | None) -> None:
        """Use what a worker's server has said about its fleets, or None if it has none."""
        self.fleets = fleets

    def measure(self, meter: Meter) -> None:
        """Count the work from now on."""
        self.meter = meter

    def observe_appends(self, observer: Callable[[RunState, Sequence[AnyRecord]], None]) -> None:
        """Show each appended group of records to the only observer of appends."""
        self.on_append = observer

    def observe_holds(self, observer: Callable[[RunState], None]) -> None:
        """Show each run that is held to the only observer of holds."""
        self.on_hold = observer

    def observe_failures(self, observer: Callable[[tuple[str, str]], object]) -> None:
        """Pass the key and the error of each run that fails while no caller waits for it."""
        self.on_unobserved_failure = observer

    # ------------------------------------------------------------ what the engine may do

    def begin_reign(self) -> None:
        """Open the gate for a new reign, and run turns again unless the engine is closing."""
        self.gate.begin_reign(self.log.committed)
        self.draining = self.closing

    def note_reign_start(self) -> None:
        """Record that this engine runs workflows from now on."""
        self.reign_began_us = self.log.now_us()

    def end_reign(self) -> None:
        """Run no turn and release no output until the next reign."""
        self.draining = True
        self.gate.end_reign()
        self.requeue_replays()

    def drain(self) -> None:
        """Stop running turns and starting steps, permanently."""
        self.closing = self.draining = True
        self.requeue_replays()

    def note_pause(self, is_paused: bool) -> None:
        """Record whether the directory is paused after a restore (AR-8)."""
        self.is_paused = is_paused

    def note_left_calls(self, has_left_calls: bool) -> None:
        """Record whether a server has left stored calls in the directory."""
        self.has_left_calls = has_left_calls

    def adopt_corrections(self, corrections: ClockCorrections) -> None:
        """Follow the committed corrections of group time."""
        if corrections != self.corrections:
            self.corrections = corrections
            self.log.set_offset(corrections.offset_us)

    def note_space(self, is_low: bool) -> None:
        """Refuse new runs while the disk is nearly full."""
        self.storage_full = is_low

    # ------------------------------------------------------------ primitives

    def append(self, run: RunState, records: Sequence[AnyRecord], marks: int = 0) -> Ticket:
        """Append one group of a run's records. It is durable when the returned ticket commits."""
        data: bytes | memoryview = (
            self.table.codec.encrypt(run.head, records)
            if self.encryption.encrypts
            else encode_records(records)
        )
        is_large = len(data) >= WEIGHED_BYTES_MIN
        if is_large and len(data) > CHUNK_BYTES_MAX and len(records) > 1:
            return self.append_split(run, records, marks, {})
        if marks and marks & CLOSES and (run.links is not None or run.program is None):
            marks |= closing_marks(run)
        head = run.head + ENCODED_MARKS[marks]
        group = head + data
        if is_large:
            data = memoryview(group)[len(head) :]  # Share the bytes with the group.
        run.groups.append(data)
        ticket = run.last_ticket = self.log.append(run.shard, group)
        if is_large:
            self.log.weigh()
        if self.meter is not None:
            self.meter.add((ticket, run, records))
        if self.on_append is not None:
            self.on_append(run, records)
        return ticket

    def append_together(
        self,
        parts: Sequence[tuple[RunState, Sequence[AnyRecord], int]],
        *,
        is_copy: bool = False,
        preceding: Sequence[tuple[ShardId, bytes]] = (),
    ) -> Ticket:
        """Append groups of several runs under one ticket. A crash keeps all or none.

        `is_copy` marks records that another run has made, which metrics and traces must not count.
        `preceding` has encoded groups that are not turns.
        """
        groups = [*preceding]
        for run, records, given_marks in parts:
            marks = given_marks
            if marks & CLOSES and (run.links is not None or run.program is None):
                marks |= closing_marks(run)
            data = (
                self.table.codec.encrypt(run.head, records)
                if self.encryption.encrypts
                else encode_records(records)
            )
            run.groups.append(data)
            groups.append((run.shard, run.head + ENCODED_MARKS[marks] + data))
        ticket = self.log.append_together(groups)
        for run, records, _ in parts:
            run.last_ticket = ticket
            if is_copy:
                continue
            if self.meter is not None:
                self.meter.add((ticket, run, records))
            if self.on_append is not None:
                self.on_append(run, records)
        if sum(len(group) for _, group in groups) >= WEIGHED_BYTES_MIN:
            self.log.weigh()
        return ticket

    def append_split(
        self, run: RunState, records: Sequence[AnyRecord], marks: int, sent: Messages
    ) -> Ticket:
        """Append a turn that sends messages or may exceed one group; return its last ticket."""
        for parts in split_turn(run, records, marks, sent):
            if len(parts) > 1:
                self.append_together(parts)
            else:
                self.append(*parts[0])
        return run.last_ticket

    def diagnose(
        self,
        code: str,
        text: str,
        run: RunState | None = None,
        *,
        subject: object = "",
        ticket: Ticket | None = None,
        is_strict: bool = False,
    ) -> None:
        """Report a diagnostic once a ticket is committed: by default the run's last, or none."""
        finding = Finding(code, text, subject)
        if run is not None:
            finding = Finding(
                code, text, subject, run.key, run.facts().workflow, is_strict=is_strict
            )
            ticket = run.last_ticket if ticket is None else ticket
        if ticket is None:
            self.write_log([finding])
        else:
            self.gate.when(ticket, self.write_log, [finding])

    def queue(self, run: RunState) -> None:
        """Give the run a turn soon."""
        if not run.queued and not self.draining:
            run.queued = True
            self.ready.append(run)
            if not self.wakeup.is_awake:
                self.wake()

    def requeue_replays(self) -> None:
        """End the jobs of long replays, so that `ready` has every run that waits for a turn."""
        self.ready.extend(self.replaying)
        self.replaying.clear()

    def queue_when_known(self, run: RunState, miss: IndexMiss) -> None:
        """Repeat a run's turn once the look-up that interrupted it can be answered."""

        def queue() -> None:
            run.queued = False
            self.queue(run)

        if not run.queued:
            run.queued = True  # Nothing else can queue it early.
            miss.when_known(queue)

    def wake_signal_callers(self, run: RunState) -> None:
        """Have the calls that wait for a finishing run try again, oldest first."""
        for wake in self.signal_callers.pop(run.workflow_id, ()):
            wake()

    def owns(self, workflow_id: str) -> bool:
        """Return whether this engine may read and change the runs of an ID.

        A worker may do so only for its shards. The answer can change between two turns.
        """
        shards = self.shards
        return shards is None or shard_of(workflow_id, self.table.shard_count) in shards

    def compact(self, run: RunState) -> None:
        """Replace a run whose end is committed by its compact form."""
        self.table.compact(run, self.log.committed_op)

    # ------------------------------------------------------------ timers of a run

    def arm_timer(self, run: RunState, position: int, due_us: int) -> None:
        """Arm the timer of an operation, replacing the one it has."""
        self.disarm_timer(run, position)
        key = TimerKey(due_us, run.shard, run.workflow_id, run.ordinal, position)
        run.set_timer(key)
        self.timers.add(key)

    def disarm_timer(self, run: RunState, position: int) -> None:
        """Disarm the timer of an operation, if it has one."""
        key = run.timers.pop(position, None)
        if key is not None:
            self.timers.cancel(key)
