"""`World`: one simulated machine with a clock, a disk and a succession of processes.

The scenario and its clients run *outside* the machine, on a loop that survives every process.

    world = World(seed, make_registry)
    world.run(scenario())        run a coroutine outside; processes crash and restart meanwhile
    world.heal(); ...            stop injecting faults

Everything runs in one thread, in an order that depends only on the seed.
"""

import logging
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine, Generator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any
lazy import asyncio

from fusee.base.diagnostics.entry import Action
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.base.limits import MEMORY_BYTES, TURNS_PER_ITERATION_MAX
from fusee.log.segment import SegmentSizes
from fusee.testing.world.coverage import Marks
from fusee.testing.world.device import PowerLost
from fusee.testing.world.disk import Disk
from fusee.testing.world.fault_plan import FaultPlan, NoFaults
from fusee.testing.world.outcome import Endless, Stuck
from fusee.testing.world.outside_loop import OutsideLoop
from fusee.testing.world.process import Answer, Process
from fusee.testing.world.scheduler import START_US, Scheduler
from fusee.testing.world.seeds import stream
from fusee.testing.world.store_disk import StoreDisks
from fusee.testing.world.trace import Trace, moment
lazy from fusee.embed.engine import Engine
lazy from fusee.sdk.registry import Registry
lazy from fusee.sdk.step import StepSpec

EVENTS_MAX = 2_000_000
LOG_LINES_KEPT = 200
SMALL = SegmentSizes(first_bytes=256 * 1024, next_bytes=512 * 1024)
_LOGGER_SUFFIXES = ("", ".node", ".peers", ".server", ".worker", ".workflow")
LOGGERS = [logging.getLogger(f"fusee{part}") for part in _LOGGER_SUFFIXES]


@dataclass(frozen=True, slots=True)
class Settings:
    """The configuration of a simulated machine and its engine."""

    sizes: SegmentSizes = SMALL
    flush_ns: int = 80_000
    is_buffered: bool = False
    garbage: float = 0.0
    drain_s: float = 1.0
    sync_threads: int = 4
    async_steps: int = 1000
    clock_check_s: float = float("inf")
    park_after_s: float = 5.0
    caches_code: bool = False
    memory_bytes: int = MEMORY_BYTES
    turns_max: int = TURNS_PER_ITERATION_MAX
    restart_us_max: int = 1_000_000
    keys: tuple[bytes, ...] = ()
    """The keys of payload encryption, if it is used."""
    format_level: int = NEWEST_LEVEL
    """The level that a standalone engine writes, as an earlier release did, or a new group's."""
    latency_us_max: int = 300
    shuffles_ties: bool = False
    drift_ppm: int = 0
    is_strict: bool = False
    diagnostics: Mapping[str, Action] | None = None
    builds: tuple[str | None, ...] = (None,)
    """Each process draws its default build from these."""


class WorldWatcher:
    """Callbacks through which checkers observe a world. The defaults do nothing."""

    def on_boot(self, process: Process) -> None:
        """Called when a process starts. The disk is as the previous process left it."""

    def on_open(self, process: Process) -> None:
        """Called when the process's engine has opened."""

    def on_durable(self, process: Process, file: str, offset: int, data: bytes) -> None:
        """Called when a write has become durable."""

    def on_damage_read(self, process: Process, file: int, unit: int) -> None:
        """Called when a process reads a damaged unit."""

    def on_iterated(self, process: Process) -> None:
        """Called after every iteration of the process's loop."""

    def on_turned(self, process: Process) -> None:
        """Called after an iteration when more turns are ready to run."""

    def on_idle(self, process: Process) -> None:
        """Called when the process waits only for a timer or for a caller."""

    def on_end(self, process: Process) -> None:
        """Called when a process has crashed or exited."""


class World:
    """One simulated machine. It starts a new process whenever the previous one ends."""

    def __init__(
        self,
        seed: int,
        make_registry: Callable[[], Registry],
        *,
        plan: FaultPlan | None = None,
        settings: Settings | None = None,
        disk: Disk | None = None,
        watcher: WorldWatcher | None = None,
        events_max: int = EVENTS_MAX,
        beside: World | None = None,
    ) -> None:
        """Create a machine. It shares time, outside loop and trace with `beside`, if given."""
        self.seed = seed
        self.settings = settings or Settings()
        self.plan: FaultPlan = plan or NoFaults()
        self.random = stream(seed, "world")
        tie_break = stream(seed, "ties") if self.settings.shuffles_ties else None
        self.scheduler: Scheduler = Scheduler(tie_break) if beside is None else beside.scheduler
        self.trace: Trace = Trace() if beside is None else beside.trace
        self.marks: Marks = Marks() if beside is None else beside.marks
        self.disk = disk or Disk()
        self.stores = StoreDisks()
        self.watcher = watcher or WorldWatcher()
        self.function_of: Callable[[Process, StepSpec], Callable[..., Any]] = _its_own
        """Returns the function that a process calls for a step."""
        self.has_pools = True
        """See `Environment.has_pools`."""
        self.wall_offset_us = 0
        self.process: Process | None = None
        self.lives = 0
        self.recoveries = 0
        self.is_unwinding = False
        """Whether an ended process is being torn down, which runs code that a real crash skips."""
        self.log: deque[str] = deque(maxlen=LOG_LINES_KEPT)
        """The most recent log lines of all processes."""
        self.bugs: list[BaseException | str] = [] if beside is None else beside.bugs
        """Unexpected exceptions from Fusee or the simulator."""
        self.outside: OutsideLoop = self._make_outside() if beside is None else beside.outside
        self._make_registry = make_registry
        self._events_max = events_max
        self._waiting: list[asyncio.Future[Process]] = []
        self._awaiting_teardown: list[Process] = []
        self._is_shut = False

    def _make_outside(self) -> OutsideLoop:
        return OutsideLoop(self.scheduler, self._on_outside_error, self._run_until_done)

    # ------------------------------------------------------------ time

    @property
    def now_us(self) -> int:
        """The true virtual time, without the machine's clock error."""
        return self.scheduler.now_us

    def wall_us(self) -> int:
        """Return what the wall clock of this machine says."""
        now_us = self.scheduler.now_us
        drift_us = (now_us - START_US) * self.settings.drift_ppm // 1_000_000
        return now_us + drift_us + self.wall_offset_us

    def run[T](self, scenario: Coroutine[Any, Any, T]) -> T:
        """Run the simulation until a coroutine on the outside loop has finished."""
        task = self.outside.create_task(scenario)
        if self.process is None and not self._is_shut:
            self._boot()
        with self.logged():
            self._run_until_done(task)
        return task.result()

    def _run_until_done(self, task: asyncio.Task[Any]) -> None:
        while not task.done():
            self._step(task)

    @contextmanager
    def logged(self) -> Generator[None]:
        """Capture Fusee's log records in `self.log`, and keep them from the real handlers."""

        def keep(record: logging.LogRecord) -> bool:
            if not self.is_unwinding and not _reports_crash(record):
                self._keep(record)
            return False

        for logger in LOGGERS:
            logger.addFilter(keep)
        try:
            yield
        finally:
            for logger in LOGGERS:
                logger.removeFilter(keep)

    def _keep(self, record: logging.LogRecord) -> None:
        self.log.append(f"{moment(self.now_us)} {record.levelname} {record.getMessage()}")

    def _step(self, task: asyncio.Task[Any]) -> None:
        if self.scheduler.events_run >= self._events_max:
            task.cancel()
            raise Endless(f"a caller is still waiting after {self._events_max:,} events")
        if not self.scheduler.run_next():
            task.cancel()
            raise Stuck("a caller is still waiting, but no further event is scheduled")

    # ------------------------------------------------------------ processes

    def _boot(self) -> None:
        if self._is_shut or self.process is not None:
            return  # A call of `run` may have started the next process already.
        self.lives += 1
        self.trace.add(self.now_us, "boot", self.lives)
        process = self.process = self._make_process(self._make_registry())
        self.watcher.on_boot(process)

    def _make_process(self, registry: Registry) -> Process:
        return Process(self, self.lives, registry)

    def on_open(self, process: Process) -> None:
        """Record that a process has opened, and wake the callers that wait for one."""
        self.recoveries += self.lives > 1
        self.trace.add(self.now_us, "open", process.number)
        self.watcher.on_open(process)
        waiting, self._waiting = self._waiting, []
        for future in waiting:
            if not future.done():
                future.set_result(process)

    def on_death(self, process: Process) -> None:
        """Handle a crash: schedule a restart, as a supervisor would."""
        self.trace.add(self.now_us, "dead", process.number)
        self.watcher.on_end(process)
        self._schedule_teardown(process)
        self._restart()

    def on_exit(self, process: Process) -> None:
        """Handle a process's exit: schedule a restart, unless it could not open the directory."""
        self.trace.add(self.now_us, "exit", process.number)
        self.stores.close()
        self.watcher.on_end(process)
        self._schedule_teardown(process)
        if process.refusal is None:
            self._restart()

    def _schedule_teardown(self, process: Process) -> None:
        """Schedule the teardown of an ended process for when none of its code is on the stack."""
        self._awaiting_teardown.append(process)
        self.scheduler.after(0, self._tear_down_ended)

    def _tear_down_ended(self) -> None:
        while self._awaiting_teardown:
            self._awaiting_teardown.pop(0).tear_down()

    @contextmanager
    def unwinding(self) -> Generator[None]:
        """Mark a teardown, during which log lines and guard violations are ignored."""
        outer, self.is_unwinding = self.is_unwinding, True
        try:
            yield
        finally:
            self.is_unwinding = outer

    def _restart(self) -> None:
        self.process = None
        delay_us = self.random.randrange(1, self.settings.restart_us_max)
        self.scheduler.after(delay_us, self._boot)

    def evict(self) -> None:
        """Evict every run of the current process."""
        if self.process is not None and self.process.is_open:
            self.process.evict()

    def crash(self) -> None:
        """Kill the current process, if there is one."""
        if self.process is not None:
            self.process.die()

    def heal(self) -> None:
        """Stop injecting faults."""
        self.plan = NoFaults()

    def abandon(self) -> None:
        """Kill the process and tear everything down, without a clean close."""
        self._is_shut = True
        process = self.process
        with self.logged():
            if process is not None:
                process.die()
            self._tear_down_ended()
            self._discard_outside()

    def _discard_outside(self) -> None:
        """Close the coroutines that still wait on the outside loop."""
        with self.unwinding():
            self.outside.discard()

    def dismantle(self) -> None:
        """Free the disk, processes and callers, even if the world is still referenced."""
        self._discard_outside()
        self.disk.wipe()
        self.process = None
        self._waiting.clear()
        self.bugs.clear()

    def shut(self) -> None:
        """Close the current process cleanly, and start no other."""
        self._is_shut = True
        with self.logged():
            self._discard_outside()  # First, because a client that retries would never stop.
            if self.process is not None and self.process.is_open:
                self.process.close()
            while self.scheduler.run_next():
                pass
            self._tear_down_ended()

    # ------------------------------------------------------------ from outside

    async def sleep(self, time_s: float) -> None:
        """Sleep on the outside loop."""
        future: asyncio.Future[None] = self.outside.create_future()
        self.scheduler.after(round(time_s * 1e6), lambda: _settle(future, None))
        await future

    async def serving(self) -> Process:
        """Return the current process, waiting until one is open."""
        process = self.process
        if process is not None and process.is_open:
            return process
        future: asyncio.Future[Process] = self.outside.create_future()
        self._waiting.append(future)
        return await future

    async def attempt[T](
        self,
        make: Callable[[Engine], Awaitable[T]],
        seen: Callable[[Process, T | None, BaseException | None], None],
    ) -> Answer | None:
        """Call the engine once. Return None if the process ends first: the outcome is unknown."""
        process = await self.serving()
        future: asyncio.Future[Answer | None] = self.outside.create_future()

        def answer(given: Answer | None) -> None:
            self.scheduler.after(self._latency_us(), lambda: _settle(future, given))

        def ask() -> None:
            if process.is_open:
                process.perform(make, seen, answer)
            else:
                answer(None)

        self.scheduler.after(self._latency_us(), ask)
        return await future

    async def call[T](
        self,
        make: Callable[[Engine], Awaitable[T]],
        seen: Callable[[Process, T | None, BaseException | None], None] | None = None,
    ) -> T:
        """Retry a call until a process replies. `make` must make the same request each time."""
        while True:
            answer = await self.attempt(make, seen or _unseen)
            if answer is not None:
                value, error = answer
                if error is not None:
                    raise error
                return value  # type: ignore[no-any-return]

    def _latency_us(self) -> int:
        return self.random.randrange(1, self.settings.latency_us_max)

    # ------------------------------------------------------------ findings

    def on_error(self, text: str, error: BaseException | None) -> None:
        """Record an unexpected exception from Fusee or the simulator."""
        self.bugs.append(error or text)

    def _on_outside_error(self, context: dict[str, Any]) -> None:
        error = context.get("exception")
        self.on_error(f"outside: {context.get('message')}", error)


def _reports_crash(record: logging.LogRecord) -> bool:
    """Whether a log record only reports that an engine stopped because of a simulated crash."""
    return isinstance(record.args, tuple) and repr(PowerLost()) in record.args


def _settle(future: asyncio.Future[Any], value: Any) -> None:
    if not future.done():
        future.set_result(value)


def _its_own(process: Process, spec: StepSpec) -> Callable[..., Any]:
    return spec.fn


def _unseen(process: Process, value: object, error: BaseException | None) -> None:
    """Do nothing: this reply is not checked."""
