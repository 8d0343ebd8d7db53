"""The top of the engine: run ready turns, fire due timers, and decide which runs are loaded.

The scheduler does nothing by itself. The runtime calls `fire_timers` and `run_batch` in each
iteration of the application's loop, and opens the gate when the log commits.
"""

from collections import deque
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext

from fusee.base.errors import RunStoreDamaged
from fusee.base.limits import BLOCKED_TURNS_MAX
from fusee.engine.commands.clock import load_corrections
from fusee.engine.commands.limits import load_limits
from fusee.engine.commands.restore_pause import load_pause
from fusee.engine.commands.terminate import end_unbegun
from fusee.engine.encryption.policy import begin_encryption
from fusee.engine.outbox.dispatch import resume_outbox, send_some
from fusee.engine.residency.crash_loop import BLOCKED_LOOP, CrashLoopGuard
from fusee.engine.residency.park import RunParker
from fusee.engine.residency.takeover import ActiveRunLoader, TakeoverReplay
from fusee.engine.runs.deadline import control_timer_fired
from fusee.engine.runs.journal_copy import finish_copies
from fusee.engine.runs.lifecycle import hold, hold_woken
from fusee.engine.runs.run_state import Hold, RunState
from fusee.engine.runs.run_table import QUEUES_ID, WAITING_CALLS_ID
from fusee.engine.steps.stored_rates import load_rates
from fusee.engine.timers import (
    CONTROL_POSITION,
    PARKED_POSITION,
    PREFETCH_POSITION,
    QUEUES_POSITION,
    RELOAD_POSITION,
    TRIAL_POSITION,
)
from fusee.engine.turns.long_replay import replay_in_slices
from fusee.engine.turns.runner import deliver, load, replay_one, timer_fired
lazy from fusee.engine.core import Core
lazy from fusee.engine.queues.runs import begin_queues
lazy from fusee.engine.residency.timer_index import TimerIndex
lazy from fusee.engine.runs.run_index import RunIndex
lazy from fusee.record.kinds import QueueOptions, QueueRule

_CALLS_WAIT = (
    "a server has stored starts or signals in this directory that no worker has executed, and an"
    " engine leaves them alone; open the directory with `fusee server`, and start a worker"
)


class RunScheduler:
    """Drives one `Core`. Not thread-safe: use it on the core's thread."""

    __slots__ = (
        "_default_queues",
        "_loader",
        "_loop_keeper",
        "_queue_rules",
        "core",
        "has_injected_crashes",
        "parking",
        "takeover",
    )

    def __init__(
        self, core: Core, loop_keeper: Callable[[], AbstractContextManager[None]] = nullcontext
    ) -> None:
        """`loop_keeper` returns a block that restores the thread's running loop at its end."""
        self._loop_keeper = loop_keeper
        self.core = core
        self.has_injected_crashes = False
        """A simulation kills the process at random, so no run is delayed or held for that."""
        self.parking = RunParker(core)
        self.takeover: TakeoverReplay | None = None
        """Set from the start of a reign until the runs that it inherited are replayed."""
        self._loader = ActiveRunLoader(core.table)
        self._queue_rules: Sequence[QueueRule] | None = None
        self._default_queues: Mapping[tuple[str, str], QueueOptions] = {}

    def declare_queues(
        self, rules: Sequence[QueueRule], defaults: Mapping[tuple[str, str], QueueOptions]
    ) -> None:
        """Take the queues of the code, and those of its workflows. Without code, none admits."""
        self._queue_rules, self._default_queues = rules, defaults

    def run_turns(self, turns_max: int) -> int:
        """Run at most `turns_max` ready turns, round-robin over runs; return how many ran."""
        with self._loop_keeper():
            return self.run_batch(turns_max, None)

    def run_batch(self, turns_max: int, after_turn: Callable[[], None] | None) -> int:
        """Like `run_turns`, but leave the last run's loop as the running one. Only for the pump.

        No turn runs while the log is full, because its records would pile up in memory (DR-6).
        `after_turn` is called after each turn, so that a writer thread can take the GIL.
        """
        core = self.core
        ready = core.ready
        if not ready or core.is_paused:
            return 0
        core.log.now_us()  # All turns of this call share one time.
        turns = 0
        watch, log = core.watch, core.log
        try:
            while ready and turns < turns_max and not core.draining and not log.is_full:
                watch.number += 1  # Before `watch.run` is set: see `TurnMonitor`.
                run = watch.run = ready.popleft()
                run.queued = False
                turns += 1
                program = run.program
                if run.links is not None and run.links.is_due:
                    pass  # The outbox takes this turn.
                elif program is None:
                    if run.held is None and (run.closed_status is None or run.viewing):
                        if (cancel := load(core, run)) is not None:
                            end_unbegun(core, run, cancel)
                        elif run.control is not None and len(run.groups) == 1:
                            self.parking.park_if_suspended(run)  # A delayed start need not wait.
                elif program.woken:
                    hold_woken(core, run, program)
                elif (history := program.machine.history) is not None:
                    if history.is_long and len(history.deliveries) > 1:
                        replay_in_slices(core, run, program, replay_one)
                    else:
                        replay_one(core, run, program)
                elif run.inbox:
                    deliver(core, run, program)
                if run.links is not None and run.links.is_due:
                    turns += send_some(core, run, run.links)
                if watch.blocked:
                    _hold_blocking_runs(core)
                if run.inbox and run.program is not None:
                    if type(run.inbox) is list:  # A long list is slow to give up its first item.
                        run.inbox = deque(run.inbox)
                    core.queue(run)
                if core.crash_guard is not None:
                    core.crash_guard.review(run)
                if after_turn is not None:
                    after_turn()
        finally:
            watch.run = None
        if self.takeover is not None:
            self.advance_takeover()
        return turns

    def fire_timers(self, timers_max: int) -> None:
        """Fire at most `timers_max` due timers, earliest first."""
        core, parking, takeover = self.core, self.parking, self.takeover
        if core.is_paused:
            return
        now_us = core.log.now_us()
        for _ in range(timers_max):
            key = core.timers.pop_due(now_us)
            if key is None:
                break
            if key.position == QUEUES_POSITION:
                assert core.queues is not None, "the timer ends with the reign"
                core.queues.on_timer()
                break  # It may be due again at once, and the admitted runs need their turns.
            if takeover is not None and takeover.withholds(key):
                continue
            if key.position == PREFETCH_POSITION:
                parking.prefetch_timers()
            elif key.position == PARKED_POSITION:
                parking.mark_due(key)
            elif key.position == TRIAL_POSITION:
                if core.crash_guard is not None:
                    core.crash_guard.on_timer()
            elif (run := core.table.waiting_for(key)) is not None:
                del run.timers[key.position]
                if core.meter is not None:
                    core.meter.timer_fired(run, key.position, now_us - key.due_us)
                if key.position == CONTROL_POSITION:
                    control_timer_fired(core, run)
                elif key.position == RELOAD_POSITION:
                    core.queue(run)
                else:
                    timer_fired(core, run, key.position)
        parking.wake_due(in_takeover=takeover is not None)
        self.advance_takeover()

    # ------------------------------------------------------------ loading inherited runs

    @property
    def has_stored_runs(self) -> bool:
        """Whether the run store may hold active runs that have not been loaded yet."""
        return not self._loader.is_done

    def load_stored_runs(self, runs_max: int) -> None:
        """Read at most `runs_max` active runs from the store; a primary also replays them."""
        for run in self._loader.read(runs_max):
            if run.closed_status is not None:
                self.core.table.sending[run.workflow_id, run.ordinal] = None
                if not self.core.draining:
                    resume_outbox(self.core, run.workflow_id, run.ordinal)
                continue
            assert isinstance(run, RunState), "an open run is whole"
            if self.takeover is not None:
                self.takeover.queue(run)
            elif run.program is None and run.held is None:
                self.core.queue(run)
        self.advance_takeover()

    def replace_store(self, index: RunIndex) -> None:
        """Forget all runs and start again from a run store that another replica sent."""
        self.core.table.switch_store(index)
        self._loader = ActiveRunLoader(self.core.table)

    def begin_reign(self, dues: TimerIndex | None) -> None:
        """Start to replay the open runs. `dues` is None for a standalone engine."""
        load_corrections(self.core)
        load_pause(self.core)
        begin_encryption(self.core)
        load_limits(self.core)
        self._warn_of_stored_calls()
        load_rates(self.core, hashes_keys=True)
        self.core.note_reign_start()
        self._begin_queues()
        CrashLoopGuard(self.core, may_blame=not self.has_injected_crashes).install()
        # Only a standalone engine reads its active runs from the store after this point.
        finish_copies(self.core, also_when_recalled=dues is None)
        self.takeover = TakeoverReplay(self.core, self.parking, self._loader, dues)
        self.parking.begin()
        for key in list(self.core.table.sending):
            resume_outbox(self.core, *key)
        self.advance_takeover()

    def _warn_of_stored_calls(self) -> None:
        table = self.core.table
        try:
            call = table.newest_between(WAITING_CALLS_ID, 1, table.last_ordinal(WAITING_CALLS_ID))
            self.core.note_left_calls(call is not None)
            if call is not None:
                self.core.diagnose("stored-calls-ignored", _CALLS_WAIT)
        except RunStoreDamaged as error:  # A damaged store must not keep an engine from opening.
            self.core.diagnose(
                "store-unreadable", f"a server's stored calls could not be read: {error}"
            )

    def _begin_queues(self) -> None:
        try:
            is_used = bool(self._queue_rules or self.core.table.last_ordinal(QUEUES_ID))
        except RunStoreDamaged:
            is_used = False  # The engine must open, and its runs without a slot stay suspended.
        if is_used:
            begin_queues(self.core, self._queue_rules, self._default_queues)

    def advance_takeover(self) -> None:
        """Replay the next inherited runs, and end the takeover when none is left."""
        if self.takeover is not None and self.takeover.advance():
            self.takeover = None
            if self.core.crash_guard is not None:
                self.core.crash_guard.end_takeover()

    def end_reign(self) -> None:
        """Stop waking runs and drop all timers: another replica leads."""
        self.takeover = self.core.crash_guard = None
        if self.core.shards is None:  # A worker keeps what its server has told it.
            self.core.queues = None
        self.core.timers.clear()  # Disarming them one by one would double the time of a deposition.
        self.parking.end()


def _hold_blocking_runs(core: Core) -> None:
    """Count the turns that blocked the loop, and hold a run that does so repeatedly."""
    while core.watch.blocked:
        run, where = core.watch.blocked.popleft()
        run.blocked_turns += 1
        if run.blocked_turns >= BLOCKED_TURNS_MAX and run.is_open and run.held is None:
            hold(core, run, Hold(BLOCKED_LOOP, _blocked_text(run, where)))


def _blocked_text(run: RunState, where: str) -> str:
    at = f", the last time at {where}" if where else ""
    return (
        f"the code blocked the event loop in {run.blocked_turns} of its turns{at}\n"
        f"  held: run {run.key} waits for code that does not block; its progress is recorded\n"
        "  hint: nothing else in this process can run during a turn; move slow work into "
        "ctx.step(...)"
    )
