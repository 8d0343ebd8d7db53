"""The engine: runs, the ready queue, the gate and the timers, bound to one commit log.

`Core` holds the state and the few primitives that every part needs (append, queue, hold);
the parts are modules of functions over it: `admission` (starts), `messages` (signals and
queries), `turns` (running code), `steps` (operations), `firing` (timers), `views` (describe).

It drives nothing by itself: the owner calls `turns.run_turns`, `firing.fire_timers` and
`gate.open`, and is told through `wake` that there is something to do.
"""

from __future__ import annotations

from collections import deque
from types import MethodType
from typing import TYPE_CHECKING

from fusee.base.errors import CodeError, NonDeterminism, PayloadError, RunHeld
from fusee.base.limits import WEIGHED_BYTES_MIN
from fusee.engine.append import CHUNK_BYTES_MAX, append_turn
from fusee.engine.commands import messages
from fusee.engine.gate import Gate
from fusee.engine.ops.step import clear_inbox, keep_arrived, start
from fusee.engine.residency.park import RunParker
from fusee.engine.residency.resume import ActiveRunLoader
from fusee.engine.run_state import Held, RunState
from fusee.engine.run_table import RunTable
from fusee.engine.timers import TimerKey, Timers
from fusee.engine.turn_monitor import TurnMonitor
from fusee.journal.history import DamagedJournal
from fusee.journal.machine import USUAL_LIMITS
from fusee.journal.texts import woken_from_outside
from fusee.record.group import ENCODED_MARKS, encode_records

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from fusee.base.ids import ShardId, Ticket
    from fusee.engine.commit_log import CommitLog
    from fusee.engine.meter import Meter
    from fusee.engine.program import PendingOp, Program, Steps
    from fusee.engine.residency.takeover import TakeoverReplay
    from fusee.journal.machine import JournalLimits, Machine
    from fusee.record.kinds import AnyRecord


WARNING = 30
"""The level of Python's logging, which this floor does not import."""

HELD_TOLD_MAX = 20
"""So many runs that cannot move are told of by name within an hour: a deploy may hold all."""
HOUR_US = 3_600_000_000


def _say_nothing(lines: list[tuple[int, str]]) -> None:
    """Nobody listens to log lines."""


def _note_nothing(failure: tuple[str, str]) -> None:
    """Nobody looks for failures that are heard of by nobody."""


class Core:
    """The engine's state. One per process and directory, owned by one thread."""

    __slots__ = (
        "closing",
        "detached",
        "draining",
        "gate",
        "has_answered",
        "held_told",
        "held_until_us",
        "is_awake",
        "journal_limits",
        "load_program",
        "log",
        "meter",
        "on_append",
        "on_unheard",
        "parking",
        "ready",
        "returning",
        "say",
        "start",
        "starting",
        "steps",
        "storage_full",
        "table",
        "timers",
        "unwilling",
        "wake",
        "waking",
        "watch",
    )

    def __init__(
        self,
        log: CommitLog,
        *,
        table: RunTable,
        steps: Steps,
        load_program: Callable[[RunState, Machine], Program | Held],
        wake: Callable[[], None],
        say: Callable[[list[tuple[int, str]]], None] = _say_nothing,
        journal_limits: JournalLimits = USUAL_LIMITS,
    ) -> None:
        self.journal_limits = journal_limits
        self.log = log
        self.steps = steps
        self.load_program = load_program
        self.wake = wake
        self.say = say
        """Emits log lines of workflow code, once what they tell is committed."""
        self.meter: Meter | None = None
        """Counts the work for metrics; None unless the engine has a health endpoint."""
        self.on_append: Callable[[RunState, Sequence[AnyRecord]], None] | None = None
        """Sees each group of records after it is appended, under the run's `last_ticket`."""
        self.on_unheard: Callable[[tuple[str, str]], object] = _note_nothing
        """Is told which run has failed while nobody waited for it, and how."""
        self.table = table
        self.gate = Gate()
        self.timers = Timers()
        self.parking = RunParker(self)
        self.returning = ActiveRunLoader(self)
        self.ready: deque[RunState] = deque()
        self.starting: deque[tuple[RunState, PendingOp]] = deque()
        """Steps of these turns that need not wait for the flush: read-only, or durable before."""
        self.start: Callable[[tuple[RunState, PendingOp]], None] = MethodType(start, self)
        """Runs the function of a (run, operation) whose gate has opened."""
        self.draining = False
        """No turn runs and no function starts: the engine closes, or another replica leads."""
        self.closing = False
        """For good: no role changes that any more."""
        self.waking: TakeoverReplay | None = None
        """The runs of a new reign that are still to be brought back."""
        self.is_awake = False
        """The owner runs turns now or is about to, and needs no waking."""
        self.has_answered = False
        """A caller was answered since the owner last reset this, and needs the event loop."""
        self.watch = TurnMonitor()
        self.storage_full = False
        self.held_told = self.held_until_us = 0
        """How many runs were held within the hour that ends then."""
        self.detached: deque[tuple[RunState, Program]] = deque()
        """Code that has left memory as far as the engine goes, by run, and is not unwound yet."""
        self.unwilling = 0
        """How many tasks have refused to unwind; they are leaked."""

    # ------------------------------------------------------------ primitives

    def append(self, run: RunState, records: Sequence[AnyRecord], marks: int = 0) -> Ticket:
        """Append one group of a run's records: visible now, durable when its ticket commits."""
        data: bytes | memoryview = encode_records(records)
        is_large = len(data) >= WEIGHED_BYTES_MIN
        if is_large and len(data) > CHUNK_BYTES_MAX and len(records) > 1:
            return append_turn(self, run, list(records), marks)
        head = run.head + ENCODED_MARKS[marks]
        group = head + data
        if is_large:
            data = memoryview(group)[len(head) :]  # Not twice in memory.
        run.groups.append(data)
        ticket = run.last_ticket = self.log.append(run.shard, group)
        if is_large:
            self.log.weigh()
        if self.meter is not None:
            self.meter.add((ticket, run, records))
        if self.on_append is not None:
            self.on_append(run, records)
        return ticket

    def append_together(self, parts: Sequence[tuple[RunState, Sequence[AnyRecord], int]]) -> Ticket:
        """Append groups of several runs under one ticket: none survives without the others."""
        groups: list[tuple[ShardId, bytes]] = []
        for run, records, marks in parts:
            data = encode_records(records)
            run.groups.append(data)
            groups.append((run.shard, run.head + ENCODED_MARKS[marks] + data))
        ticket = self.log.append_together(groups)
        for run, records, _ in parts:
            run.last_ticket = ticket
            if self.meter is not None:
                self.meter.add((ticket, run, records))
            if self.on_append is not None:
                self.on_append(run, records)
        if sum(len(group) for _, group in groups) >= WEIGHED_BYTES_MIN:
            self.log.weigh()
        return ticket

    def queue(self, run: RunState) -> None:
        """Give the run a turn soon."""
        if not run.queued and not self.draining:
            run.queued = True
            self.ready.append(run)
            if not self.is_awake:
                self.wake()

    def drain(self) -> None:
        """Run no turn and start no function from here on."""
        self.closing = self.draining = True

    def compact(self, run: RunState) -> None:
        """The end of a run is committed: keep of it what the store will soon have."""
        self.table.compact(run, self.log.committed_op)

    # ------------------------------------------------------------ timers of a run

    def arm_timer(self, run: RunState, position: int, due_us: int) -> None:
        """Arm the timer of an operation, replacing the one it has."""
        self.disarm_timer(run, position)
        key = TimerKey(due_us, run.shard, run.workflow_id, run.ordinal, position)
        run.timers[position] = key
        self.timers.add(key)

    def disarm_timer(self, run: RunState, position: int) -> None:
        """Disarm the timer of an operation, if it has one."""
        key = run.timers.pop(position, None)
        if key is not None:
            self.timers.cancel(key)

    # ------------------------------------------------------------ losing the code of a run

    def unload(self, run: RunState) -> None:
        """Take the code of a run out of memory. Nothing is recorded, no effect of it runs."""
        program, run.program = run.program, None
        if program is not None and (refused := program.evict()):
            self._tell_unwilling(run, refused)
        self._forget(run)

    def detach(self, run: RunState) -> None:
        """Do the same, but unwind the code later, in `unwind_some`: until then it is inert."""
        program, run.program = run.program, None
        if program is not None:
            self.detached.append((run, program))
        self._forget(run)

    def unwind_some(self, programs_max: int) -> bool:
        """Unwind some of the code that was detached; return whether there is more."""
        for _ in range(min(programs_max, len(self.detached))):
            run, program = self.detached.popleft()
            self._tell_unwilling(run, program.evict())
        return bool(self.detached)

    def _tell_unwilling(self, run: RunState, names: list[str]) -> None:
        """Count and log the tasks of a run that refused to unwind."""
        for name in names:
            self.unwilling += 1
            if self.unwilling.bit_count() == 1:  # Ever more rarely: it may be so at each parking.
                text = (
                    f"workflow task {run.key} {name} refused to unwind and was left behind, as"
                    f" number {self.unwilling}; their memory is lost. Let `except BaseException`"
                    " and a bare `except` raise again"
                )
                self.say([(WARNING, text)])

    def _forget(self, run: RunState) -> None:
        """Forget what only the code of a run needs."""
        for position in list(run.timers):
            self.disarm_timer(run, position)
        if run.inbox:
            clear_inbox(self, run)
        if run.outbox:
            messages.take_back(run)
        run.signals = None
        run.attempts = {}
        run.finishing = False

    def reload(self, run: RunState) -> None:
        """Take the code of a run out of memory and bring it back by replay."""
        keep_arrived(self, run)
        self.unload(run)
        self.queue(run)

    def hold(self, run: RunState, held: Held) -> None:
        """The run cannot move. It is not failed, and uses no CPU until something changes."""
        keep_arrived(self, run)
        run.held = held
        self.unload(run)
        if self.meter is not None:
            self.meter.hold_count += 1
        waiting, run.queries = run.queries, []
        for _, _, reply in waiting:
            self.gate.when(run.last_ticket, reply, RunHeld(held.text, held.reason))
        if run.is_open and not held.is_meant:
            self._tell_held(run, held)

    def _tell_held(self, run: RunState, held: Held) -> None:
        """Whoever waits for the run hears nothing, so the log has to say it."""
        now_us = self.log.now_us()
        if now_us >= self.held_until_us:
            self.held_told, self.held_until_us = 0, now_us + HOUR_US
        self.held_told += 1
        if self.held_told > HELD_TOLD_MAX:
            return
        text = f"run {run.key} is held ({held.reason}): {held.text}"
        if self.held_told == HELD_TOLD_MAX:
            text += "\n  If more runs are held, `fusee runs list --status held` names them"
        self.gate.when(run.last_ticket, self.say, [(WARNING, text)])

    def hold_woken(self, run: RunState, program: Program) -> None:
        """Hold a run whose code something else has woken than what its journal knows (J-7)."""
        machine, source = program.machine, program.rest().source
        self.hold_for(run, woken_from_outside(machine.facts, machine.position, source))

    def hold_for(self, run: RunState, error: CodeError | PayloadError | DamagedJournal) -> None:
        """Hold a run for an error of its code or its journal."""
        if isinstance(error, NonDeterminism):
            reason = "nondeterminism"
        elif isinstance(error, DamagedJournal):
            reason = "damaged-journal"
        else:
            reason = "decode" if isinstance(error, PayloadError) else "journal-full"
        self.hold(run, Held(reason, str(error)))
