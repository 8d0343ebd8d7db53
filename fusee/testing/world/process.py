"""One simulated process: an event loop and an engine on the simulated disk.

    boot ── open ── serves calls ──┬── crashes at a point, and loses its memory
                                   ├── its engine stops: it closes and exits, as a server would
                                   └── is asked to close

Code that still runs while a crashed process is torn down has no effect: its device is off, its step
calls are dropped, and its replies are not delivered.
"""

import traceback
from collections import Counter
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

from fusee.base.errors import AcknowledgedDataLost, DirectoryRefused, EngineStopped, RunStoreDamaged
from fusee.base.logging import detach
from fusee.embed.engine import Engine
from fusee.engine.runs.lifecycle import reload
from fusee.engine.runs.run_state import RunState
from fusee.io.encryption.keys import cipher_of
from fusee.io.host.environment import Environment
from fusee.io.host.pacer import NoPacer
from fusee.node.local_node import LocalNode
from fusee.runtime.backends.standalone import StandaloneBackend, open_device_backend
from fusee.runtime.config import EngineConfig, WebConfig
from fusee.runtime.late_imports import import_late_modules
from fusee.testing.cold_process import make_loop, make_threads, modules_of
from fusee.testing.world.device import PowerLost
from fusee.testing.world.permit_checker import PermitChecker
from fusee.testing.world.process_device import ProcessDevice
from fusee.testing.world.seeds import stream
from fusee.testing.world.submitter import SimSubmitter
from fusee.testing.world.threads import NoPeriodicCheck, SimBackgroundJob, SimThreads
lazy from fusee.base.clock import Clock
lazy from fusee.io.host.wakeup import Wake
lazy from fusee.sdk.registry import Registry
lazy from fusee.testing.world.host_loop import HostLoop
lazy from fusee.testing.world.scheduler import Timetable
lazy from fusee.testing.world.world import World

Answer = tuple[Any, BaseException | None]

import_late_modules()  # Or only a process's first simulation would read and import them (LI-1).


def _every(run: RunState) -> bool:
    return True


STEP_LEASE_S = 1.0
"""Short, because a simulated group pays for every second in which it waits."""


class ProcessClock:
    """The `fusee.base.clock.Clock` of one process: virtual time plus its machine's clock error."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._scheduler = world.scheduler

    def wall_us(self) -> int:
        """Return the machine's wall clock."""
        return self._world.wall_us()

    def monotonic_ns(self) -> int:
        """Return the virtual time in nanoseconds."""
        return self._scheduler.now_us * 1000


class Process:
    """One simulated process, from boot to crash or exit. `World` starts its successor."""

    def __init__(self, world: World, number: int, registry: Registry) -> None:
        self.world = world
        self.number = number
        self.is_alive = True
        self.is_open = False
        self.has_opened = False
        """Whether the engine ever opened. If so, its runs can be inspected even after it ends."""
        self.was_closed = False
        """Whether the process was asked to close, and closed without a failure."""
        self.refusal: BaseException | None = None
        """Why the directory could not be opened."""
        self.passed: Counter[str] = Counter()
        """How often this process has passed each point."""
        self.loose: dict[object, Callable[[], None]] = {}
        """The close function of each awaitable that a step returned and is not awaited yet."""
        self.registry = registry
        self.timetable = self._make_timetable()
        self.loop = self._make_loop()
        self.random = stream(world.seed, f"life {number}")
        self.device = ProcessDevice(self)
        self._submitter: SimSubmitter | None = None
        self._threads: SimThreads | None = None
        self._asides: list[SimBackgroundJob] = []
        self._calls: dict[int, Callable[[Answer | None], None]] = {}
        self._called = 0
        self._permits: PermitChecker | None = None
        cipher = None
        if keys := world.settings.keys:
            cipher = cipher_of(keys, stream(world.seed, f"nonces {number}").randbytes)
        self.engine = Engine(
            self._assemble,
            registry,
            self._config(),
            has_admin=False,
            cipher=cipher,
            environment=self._environment(),
        )
        self.is_asked_to_close = False
        self._closing = self.loop.create_future()
        self.loop.create_task(self._main())

    def _config(self) -> EngineConfig:
        settings = self.world.settings
        return EngineConfig(
            drain=settings.drain_s,
            sync_threads=settings.sync_threads,
            async_steps=settings.async_steps,
            telemetry=False,  # Trace IDs are random, and would get into the journals.
            step_processes=0,  # Such steps run like other sync steps here.
            web=WebConfig(step_lease=STEP_LEASE_S),
            memory_bytes=settings.memory_bytes,
            strict=settings.is_strict,
            diagnostics=settings.diagnostics,
            build=stream(self.world.seed, f"build {self.number}").choice(settings.builds),
        )

    def _make_timetable(self) -> Timetable:
        return self.world.scheduler

    def _make_loop(self) -> HostLoop:
        return make_loop(self.registry, self.world.scheduler, self._on_error, self._iterated)

    # ------------------------------------------------------------ points

    def point(self, name: str) -> None:
        """Pass a named point; the process may die here."""
        if not self.is_alive:
            raise PowerLost
        self.passed[name] = passed = self.passed.get(name, 0) + 1
        if self.world.plan.dies(self.number, name, passed):
            self.world.trace.add(self.world.scheduler.now_us, "dies", name, passed)
            self.world.marks.hit(f"death:{name}")
            self.die()
            raise PowerLost

    @property
    def is_idle(self) -> bool:
        """Whether the engine is open and has no work that could proceed now."""
        if not self.is_open or self.loop.has_ready or self._closing.done():
            return False
        runtime = self.engine.runtime
        core = runtime.core
        return not (
            core.ready or core.background.is_busy or core.starting or runtime.backend.node.busy
        )

    @property
    def is_at_rest(self) -> bool:
        """Whether the process is idle and no synchronous step is running."""
        return self.is_idle and (self._threads is None or not self._threads.unfinished)

    def die(self) -> None:
        """End at once, as SIGKILL or a power cut does."""
        if not self.is_alive:
            return
        self.is_alive = self.is_open = False
        self.loop.halt()
        if not self.device.is_off:
            self.device.crash(self.random)
        self.world.stores.crash(self.random.choice)
        if self._submitter is not None:
            self._submitter.forget()
        if self._threads is not None:
            self._threads.close()
        for aside in self._asides:
            aside.forget()
        self.world.on_death(self)

    def tear_down(self) -> None:
        """Tear down an ended process, once none of its code is on the stack.

        This closes all its coroutines: first those of runs, as in an eviction, then those of steps.
        The garbage collector would otherwise run the user's `finally` blocks in the middle of a
        later process.
        """
        with self.world.unwinding(), modules_of(self.registry):
            if self.has_opened:
                detach(self.engine.runtime.diagnostics)
                core = self.engine.runtime.core
                for run in [*core.table.in_memory(), *core.ready, *core.replaying]:
                    if isinstance(run, RunState) and run.program is not None:
                        run.program.evict()
            for close in list(self.loose.values()):
                close()
            self.loop.discard()
        for hang_up in list(self._calls.values()):
            hang_up(None)
        self._calls.clear()

    # ------------------------------------------------------------ lifecycle

    def _environment(self) -> Environment:
        return Environment(
            clock=ProcessClock(self.world),
            entropy=self.random.randbytes,
            random=self.random,
            make_threads=self._make_threads,
            start_short_job=self._start_short_job,
            start_long_job=self._start_short_job,
            pacer=NoPacer(),
            start_periodic_check=NoPeriodicCheck,
            clock_check_s=self.world.settings.clock_check_s,
            park_after_s=self.world.settings.park_after_s,
            caches_code=self.world.settings.caches_code,
            turns_max=self.world.settings.turns_max,
            has_injected_crashes=True,
            function_of=partial(self.world.function_of, self),
            has_pools=self.world.has_pools,
            python="3.x",
        )

    def _make_threads(self, threads_max: int, wake: Wake) -> SimThreads:
        self._threads = make_threads(
            self.registry,
            self.timetable,
            lambda: self.random.randrange(1, 400),
            threads_max,
            wake,
        )
        return self._threads

    def _start_short_job(self, work: Callable[[], None], name: str) -> SimBackgroundJob:
        aside = SimBackgroundJob(self.timetable, self.random.randrange(10, 30_000), work)
        self._asides.append(aside)
        return aside

    def _assemble(
        self, clock: Clock, wake: Wake
    ) -> StandaloneBackend | Awaitable[StandaloneBackend]:
        backend = open_device_backend(
            self.device,
            None,
            clock,
            wake,
            place=self.world.stores.place(0),
            sizes=self.world.settings.sizes,
            make_submitter=self._make_submitter,
            entropy=self.random.randbytes,
        )
        assert isinstance(backend.node, LocalNode)
        backend.node.format_level = self.world.settings.format_level
        self._watch_appends(backend.node)
        return backend

    def _make_submitter(self, device: Any, wake: Wake, clock: Clock) -> SimSubmitter:
        self._submitter = SimSubmitter(
            device, wake, clock, self.timetable, self.device.write_us, self.world.marks.hit
        )
        return self._submitter

    def _watch_appends(self, node: Any) -> None:
        """Pass the point "append" after each appended turn."""
        append = node.append

        def watched(shard: Any, group: bytes) -> Any:
            ticket = append(shard, group)
            self.point("append")
            return ticket

        node.append = watched

    def _make_permit_checker(self) -> PermitChecker | None:
        runtime = self.engine.runtime
        return PermitChecker(runtime.runner, runtime.environment.clock.monotonic_ns, self._blame)

    async def _main(self) -> None:
        try:
            async with self.engine:
                self.is_open = self.has_opened = True
                self._permits = self._make_permit_checker()
                self.world.on_open(self)
                await self._closing
            if not self.is_alive:
                return  # It crashed while closing, in background work whose error is not raised.
            self.was_closed = self.is_asked_to_close and self.engine.stopped is None
        except (AcknowledgedDataLost, DirectoryRefused, RunStoreDamaged) as error:
            self.refusal = error
        except PowerLost:
            return
        except Exception as error:
            if not self.is_alive:
                return  # It is being torn down.
            if self.device.failure is None:
                self.world.on_error(f"process {self.number} ended with {error!r}", error)
                if not self.has_opened:
                    self.refusal = error  # Every later process would fail in the same way.
        self.is_open = False
        self.is_alive = False
        self.world.on_exit(self)

    def evict(self, chosen: Callable[[RunState], bool] = _every) -> int:
        """Evict the chosen runs so that they are replayed, and return their number."""
        core = self.engine.runtime.core
        runs = [run for run in core.table.open_runs() if run.program is not None and chosen(run)]
        for run in runs:
            reload(core, run)
        if runs:
            self.engine.runtime.pump.wake()
        return len(runs)

    def close(self) -> None:
        """Ask the process to close cleanly."""
        self.is_asked_to_close = True
        self._closing_now()

    def _closing_now(self) -> None:
        if not self._closing.done():
            self._closing.set_result(None)

    def may_end_by(self, error: BaseException) -> bool:
        """Whether an injected fault explains why the engine stopped with this error."""
        return isinstance(error, OSError)

    def _iterated(self) -> None:
        if not self.is_alive:
            return
        stopped = self.engine.stopped
        if stopped is not None and not self._closing.done():
            if not self.may_end_by(stopped):
                self.world.on_error(
                    f"process {self.number}: its engine stopped: {stopped!r}", stopped
                )
            self._closing_now()
        try:
            self.point("iteration")
            self.world.watcher.on_iterated(self)
            if self.is_idle:
                if self._permits is not None:
                    self._permits.check_idle()
                self.world.watcher.on_idle(self)
            elif self.is_open and not self._closing.done() and self.engine.runtime.core.ready:
                self.world.watcher.on_turned(self)
        except PowerLost:
            return  # The world has already handled the crash.

    def _blame(self, text: str) -> None:
        self.world.on_error(f"process {self.number}: {text}", None)

    def _on_error(self, context: dict[str, Any]) -> None:
        error = context.get("exception")
        if isinstance(error, PowerLost):
            # Its frames hold undelivered outcomes, which the garbage collector does not traverse.
            traceback.clear_frames(error.__traceback__)
        if isinstance(error, PowerLost) or not self.is_alive:
            return
        self.world.on_error(f"process {self.number}: {context.get('message')}: {error!r}", error)

    # ------------------------------------------------------------ calls from outside

    def perform[T](
        self,
        make: Callable[[Engine], Awaitable[T]],
        seen: Callable[[Process, T | None, BaseException | None], None],
        answer: Callable[[Answer | None], None],
    ) -> None:
        """Call this process's engine. `answer` gets the reply, or None if the process ends first.

        `seen` is called inside the process, at the moment the reply leaves it.
        """
        self._called = number = self._called + 1
        self._calls[number] = answer

        async def run() -> None:
            value: T | None = None
            error: BaseException | None = None
            try:
                value = await make(self.engine)
            except EngineStopped:
                return  # The process will end soon, and the caller is notified then.
            except Exception as raised:
                error = raised
            if not self.is_alive:
                return
            self.point("before-ack")
            seen(self, value, error)
            self._calls.pop(number)((value, error))
            self.point("after-ack")

        self.loop.create_task(run())
