"""`Simulator`, which runs a user's workflows under injected faults, reproducibly from a seed."""

import asyncio
import inspect
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any, cast, overload

from fusee.base.diagnostics.entry import Action
from fusee.base.durations import to_us
from fusee.base.exceptions import add_note
from fusee.base.limits import FRAME_BYTES_MAX, MIB
from fusee.io.encryption.keys import KeySource, cipher_of, load_keys
from fusee.log.segment import SegmentSizes
from fusee.runtime.config import EngineConfig, check_config
from fusee.sdk.registry import Registry
from fusee.sdk.retry import Duration
from fusee.sdk.step import spec_of
from fusee.sdk.workflow import Workflow, Workflows
from fusee.testing import report
from fusee.testing.assertion_errors import with_unawaited_errors
from fusee.testing.client import SimEngine, check_outside
from fusee.testing.cold_process import ColdImporter, ColdRegistry
from fusee.testing.eviction import replay_all
from fusee.testing.faults import Faults
from fusee.testing.guard import Guard
from fusee.testing.step_calls import CallRecorder
from fusee.testing.step_references import check_known, check_known_child
from fusee.testing.stubs import Stub, StubCall, as_step, place_of, stand_in
from fusee.testing.world.outcome import Stuck
from fusee.testing.world.scheduler import START_US
from fusee.testing.world.seeds import stream
from fusee.testing.world.world import SMALL, Settings, World, WorldWatcher
from fusee.values.codec.payload import clear_codec_cache
lazy from fusee.engine.runs.run_state import RunState
lazy from fusee.integrations.database import BaseDatabase
lazy from fusee.sdk.interceptors import Interceptor
lazy from fusee.testing.world.process import Process

REST_S = 1.0
"""How long the last process may keep working after the scenario ends: a few thousand steps."""
PARK_AFTER_AGE = 1 / 16
"""A run is parked once it has slept for one to two times this fraction of the simulation's age."""
EVICTED_TURNS = 50
"""Longer runs are evicted less often, so that on average at most this many turns are replayed."""
SIZES = SegmentSizes(SMALL.first_bytes, FRAME_BYTES_MAX + MIB)
"""Most scenarios need only the first segment. Later ones fit any frame, as on a real disk."""
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
type Scenario[R] = Callable[[Simulator], Coroutine[Any, Any, R]]


class Simulator:
    """Runs workflows on the real engine, on one simulated machine with virtual time.

    ```python
    sim = Simulator([checkout], seed=7, faults=Faults(crash=0.2))
    pay = sim.stub(charge, lambda quote: "ch_1")
    sim.run(scenario)
    ```

    A scenario is an async function that runs outside the simulated process. It starts runs, sends
    signals, advances time and may kill the process. Virtual time jumps to the next event, so a
    month passes at once. The same seed, workflows and scenario always give the same execution.

    Args:
        workflows: The workflows to register.
        seed: Determines every random choice, including when faults occur.
        faults: The faults to inject. By default there are none.
        events_max: How many events may occur before an unfinished scenario fails. A step takes 10
            to 20 events.
        key: Encrypts payloads, as in `Engine.open`. Use a key that is only for tests, because the
            nonces come from the seed.
        interceptors: As in `Engine.open`.
        strict: As in `Engine.open`. A run that a diagnostic holds fails the simulation.
        diagnostics: As in `Engine.open`.

    Raises:
        ConfigError: `key` is invalid.
        TypeError: An argument has the wrong type.
        ValueError: `seed` is negative, `events_max` is not a positive integer, or
            `Faults(cold_process=True)` cannot import a workflow again.
    """

    def __init__(
        self,
        workflows: Workflows,
        *,
        seed: int = 0,
        faults: Faults | None = None,
        events_max: int = 200_000,
        key: KeySource | None = None,
        interceptors: Iterable[Interceptor] = (),
        strict: bool = True,
        diagnostics: Mapping[str, Action] | None = None,
    ) -> None:
        check_config(EngineConfig(strict=strict, diagnostics=diagnostics))
        self.seed = _check_seed(seed)
        self.faults = _check_faults(faults)
        workflows = _check_workflows(workflows)
        self._registry = Registry(workflows, interceptors=interceptors)
        chain = self._registry.interceptors
        self._cold = ColdImporter(workflows, chain) if self.faults.cold_process else None
        self._guard = Guard(lambda: self.world.is_unwinding)
        self._idle = IdleWatcher(self.faults.evict, seed)
        self._calls = CallRecorder()
        self._stand_ins: dict[str, list[Workflow[Any, Any]]] = {}
        """What runs in place of each stubbed workflow: one definition for each version."""
        self._was_run = False
        keys = () if key is None else tuple(load_keys(key))
        if keys:
            cipher_of(keys)  # Import the library now: a simulated process may not read files.
        self.world = World(
            seed,
            self._boot,
            plan=self.faults.plan(stream(seed, "faults")),
            settings=Settings(sizes=SIZES, keys=keys, is_strict=strict, diagnostics=diagnostics),
            watcher=self._idle,
            events_max=_check_events(events_max),
        )
        self.world.function_of = self._calls.function_of
        self.world.has_pools = False
        self.engine = SimEngine(self.world, chain)
        """The engine for the scenario and for steps, with the calls of `fusee.Engine`.

        The scenario's calls are retried after a crash.
        """

    @property
    def calls(self) -> list[StubCall]:
        """Every step call so far, in order, from all processes, with or without a stub."""
        return self._calls.made

    def _boot(self) -> Registry:
        """Return the workflow registry for a new process."""
        real = self._registry
        if self._cold is not None:
            with self._guard.pause():
                real = self._cold.life()
        if not self._stand_ins:
            return real
        workflows = [workflow for workflow in real if workflow.name not in self._stand_ins]
        workflows += [one for versions in self._stand_ins.values() for one in versions]
        if isinstance(real, ColdRegistry):
            registry: Registry = ColdRegistry(workflows, real.modules)
        else:
            registry = Registry(workflows)
        registry.limits, registry.queues = real.limits, real.queues
        registry.default_queues, registry.interceptors = real.default_queues, real.interceptors
        return registry

    @overload
    def stub[**P, R](
        self,
        step: Workflow[P, R],
        function: Callable[P, R] | Callable[P, Awaitable[R]],
        *,
        varies: bool = False,
    ) -> Stub: ...
    @overload
    def stub[**P, R](
        self,
        step: Callable[P, Awaitable[R]],
        function: Callable[P, R] | Callable[P, Awaitable[R]],
        *,
        varies: bool = False,
    ) -> Stub: ...
    @overload
    def stub[**P, R](
        self, step: Callable[P, R], function: Callable[P, R], *, varies: bool = False
    ) -> Stub: ...
    def stub(
        self, step: Callable[..., Any], function: Callable[..., Any], *, varies: bool = False
    ) -> Stub:
        """Replace a step function or a child workflow for this simulation. Call this before `run`.

        A stubbed workflow still gets its runs, in all its versions. Each run calls the stub as its
        only step, and ends with the stub's result or error.

        Args:
            step: The step function that the workflows call, or the workflow that they start.
            function: The replacement, called with the step's arguments, or with the workflow's
                after `ctx`. Like the scenario, it is part of the test and may call `sim.now()`. It
                may be async, unless it replaces a synchronous step.
            varies: If True, `function` is called every time. Otherwise a call that repeats an
                idempotency key gets the earlier result, as from an idempotent service.

        Returns:
            The stub, which records its calls.

        Raises:
            ValueError: No workflow of this simulator refers to the step, or it already has a stub.
            TypeError: `step` or `function` is not a function, or only `function` is async.
            RuntimeError: `run` has already been called.
        """
        if self._was_run:
            raise RuntimeError("call sim.stub(...) before sim.run(...)")
        if not callable(step):
            raise TypeError(f"sim.stub takes the function of a step or a workflow, not {step!r}")
        if not callable(function):
            raise TypeError(f"the stub of {step!r} must be a function, not {function!r}")
        is_workflow = isinstance(step, Workflow)
        spec = spec_of(self._replace(cast("Any", step)) if is_workflow else step)
        if place_of(spec) in self._calls.stubs:
            raise ValueError(f"a step named {spec.name!r} already has a stub")
        if not spec.is_async and inspect.iscoroutinefunction(function):
            raise TypeError(f"step {spec.name!r} is not async, so its stub cannot be async")
        if not is_workflow:
            check_known(spec, self._registry)
        stub = self._calls.stubs[place_of(spec)] = Stub(spec, function, varies=varies)
        return stub

    def _replace(self, workflow: Workflow[Any, Any]) -> Callable[..., Any]:
        """Make every version of a workflow call one step instead of its code; return that step."""
        if workflow.name in self._stand_ins:
            raise ValueError(f"a workflow named {workflow.name!r} already has a stub")
        check_known_child(workflow, self._registry)
        step = as_step(workflow)
        versions = dict.fromkeys([workflow.version, *self._registry.versions(workflow.name)])
        self._stand_ins[workflow.name] = [stand_in(workflow, one, step) for one in versions]
        return step

    # ------------------------------------------------------------ for the scenario

    def now(self) -> datetime:
        """Return the current virtual time, in UTC."""
        return _EPOCH + timedelta(microseconds=self.world.now_us)

    async def advance(self, duration: Duration) -> None:
        """Advance virtual time, running everything that becomes due.

        Args:
            duration: A string such as `"9m"`, a `timedelta`, or a number of seconds.

        Raises:
            ValueError: The duration is negative or cannot be parsed.
            TypeError: The duration has another type.
        """
        check_outside(self.world, "sim.advance(...)")
        try:
            time_us = to_us(duration)
        except (TypeError, ValueError) as error:
            raise type(error)(f"sim.advance({duration!r}): {error}") from None
        if _is_negative(duration):
            raise ValueError(f"sim.advance({duration!r}): the duration must not be negative")
        await self.world.sleep(time_us / 1e6)

    async def crash(self) -> None:
        """Kill the process now, and wait until a new one has recovered and accepts calls."""
        check_outside(self.world, "sim.crash()")
        self.world.crash()
        await self.world.serving()

    async def restart(self) -> None:
        """Close the engine as a deploy does, and wait until a new process accepts calls.

        Running steps see `current_step().closing`, and are cut off after one second.
        """
        check_outside(self.world, "sim.restart()")
        process = await self.world.serving()
        process.close()
        await self._idle.rest_of(process)  # A closing process is not at rest before its end.
        await self.world.serving()

    async def evict(self) -> None:
        """Remove every open run from memory and replay it, including the parked runs."""
        check_outside(self.world, "sim.evict()")
        await replay_all(self.world)

    async def deliver(self, database: BaseDatabase) -> None:
        """Deliver a database's outbox, as its relay would, and return when that is done.

        Args:
            database: A synchronous `Database` of `fusee.integrations`, on SQLite.

        Raises:
            ConfigError: The database lacks Fusee's tables, or the simulator's key.
            TypeError: The database is async.
        """
        check_outside(self.world, "sim.deliver(...)")
        if database._outbox.driver.is_async:  # pyright: ignore[reportPrivateUsage]
            raise TypeError(
                "sim.deliver needs a synchronous Database, because async drivers use sockets or"
                " threads; create one on the same SQLite file"
            )
        await self.world.call(lambda engine: database.relay(engine).drain())

    # ------------------------------------------------------------ running

    def run[R](self, scenario: Scenario[R]) -> R:
        """Run a scenario to its end, then close the engine. A simulator can run only once.

        After the scenario has ended, no more faults are injected, and the remaining work gets a
        second of virtual time to finish. An exception of the scenario propagates, with a note that
        gives the seed and the last events.

        Args:
            scenario: An async function that takes this simulator as its only argument.

        Returns:
            The scenario's return value.

        Raises:
            AssertionError: The scenario cannot finish, workflow code does not match its journal, a
                step was called with two inputs for one key, code used something that is not
                simulated, or Fusee itself failed. The message gives the seed.
            TypeError: `scenario` is not an async function.
            RuntimeError: `run` has already been called.
        """
        if not _is_async(scenario):
            if inspect.iscoroutine(scenario):
                scenario.close()
            raise TypeError(
                "sim.run takes a coroutine function, `async def scenario(sim): ...`, and calls it "
                f"itself; not {scenario!r}"
            )
        if self._was_run:
            raise RuntimeError("sim.run(...) can be called only once; create another Simulator")
        self._was_run = True
        try:
            with self._guard.watching(self.world.scheduler.interrupt):
                result, end = self._lived(scenario)
        finally:
            if self._cold is not None:
                clear_codec_cache()  # The codec cache would keep every process's classes alive.
        self._check(end.held, end.repeat)
        if isinstance(end.error, Stuck):
            why = report.explain_stuck(self.world, end.error, end.waits)
            raise AssertionError(f"{why}\n\n{end.repeat}") from None
        if end.error is not None:
            add_note(end.error, end.repeat)
            raise end.error
        return cast("R", result)

    def _lived[R](self, scenario: Scenario[R]) -> tuple[R | None, _ScenarioEnd]:
        """Run a scenario and tear the simulation down. The guard stays on while code unwinds."""
        world = self.world
        result: R | None = None
        error: BaseException | None = None
        tasks: list[asyncio.Future[Any]] = []
        world.outside.made = tasks
        try:
            result = world.run(scenario(self))
            world.heal()
            self._idle.heal()
            world.run(self._rest())
            world.shut()
        except BaseException as raised:
            error = raised  # Handled below, because unwinding runs here would clear its traceback.
        if error is not None and not isinstance(error, Exception):  # `pytest.fail`, or a timeout.
            add_note(error, report.how_to_repeat(world))
            world.abandon()
            raise error
        held, waits = self._idle.held or report.held_runs(world.process), ""
        repeat = report.how_to_repeat(world)
        if error is not None:
            waits = report.describe_open_runs(world)
            world.abandon()
            if not isinstance(error, Stuck):
                held = []  # The scenario's own error comes first: it may be about the held runs.
        return result, _ScenarioEnd(with_unawaited_errors(error, tasks), held, waits, repeat)

    async def _rest(self) -> None:
        """Wait until a process has no work left. One that stays busy is closed while it works."""
        while True:
            process = await self.world.serving()
            with suppress(TimeoutError):
                async with asyncio.timeout(REST_S):
                    if not process.is_at_rest and not await self._idle.rest_of(process):
                        continue
            return

    def _check(self, held: list[str], repeat: str) -> None:
        """Raise AssertionError for the failures that the scenario cannot suppress."""
        if self._guard.refused:
            first = self._guard.refused[0]
            raise AssertionError(f"NotSimulated: {first}\n\n{repeat}") from first
        if self._calls.inputs.broken:
            raise AssertionError(f"{self._calls.inputs.broken[0]}\n\n{repeat}")
        for bug in self.world.bugs:
            cause = bug if isinstance(bug, BaseException) else None
            raise AssertionError(f"Fusee failed: {bug!r}\n\n{repeat}") from cause
        if held:
            lines = "\n".join(held)
            raise AssertionError(f"{lines}\n\n{repeat}")


@dataclass(frozen=True, slots=True)
class _ScenarioEnd:
    """How a scenario ended, and the state of the simulation at that moment."""

    error: BaseException | None
    held: list[str]
    """Runs whose code does not match their journals."""
    waits: str
    repeat: str


class IdleWatcher(WorldWatcher):
    """Evicts runs when a process is idle, and wakes callers that wait for it to be idle.

    When a process ends, this class records its held runs, because the next process may happen to
    match the journal.

    A run that polls for months has some ten thousand turns, and replaying them after each sleep
    would take hours. So the older the simulation, the longer a run must sleep before it is parked,
    and the longer a run's journal, the less often the run is evicted.
    """

    def __init__(self, chance: float, seed: int) -> None:
        self.held: list[str] = []
        """One line for each held run, from the first process that had any."""
        self._chance = chance
        self._random = stream(seed, "evict")
        self._looked_at = -1
        self._waiting: list[tuple[Process, asyncio.Future[bool]]] = []

    def heal(self) -> None:
        """Stop evicting runs."""
        self._chance = 0.0

    async def rest_of(self, process: Process) -> bool:
        """Wait until a process has no work left. Return False if it ends first."""
        future: asyncio.Future[bool] = process.world.outside.create_future()
        self._waiting.append((process, future))
        return await future

    def on_idle(self, process: Process) -> None:
        if process.is_at_rest:
            self._wake_waiters(process, is_at_rest=True)
        runtime = process.engine.runtime
        if runtime.feeder is not None:
            age_s = (process.world.now_us - START_US) / 1e6
            runtime.feeder.eviction.park_after_s = max(
                runtime.environment.park_after_s, age_s * PARK_AFTER_AGE
            )
        appended = runtime.backend.node.appended
        if self._chance and appended != self._looked_at:
            # A replay appends nothing, so a replayed run stays in memory until there is progress.
            self._looked_at = appended
            for _ in range(process.evict(self._chosen)):
                process.world.marks.hit("fault:evict")

    def on_end(self, process: Process) -> None:
        self.held = self.held or report.held_runs(process)
        self._looked_at = -1
        self._wake_waiters(process, is_at_rest=False)

    def _chosen(self, run: RunState) -> bool:
        return self._random.random() * max(1.0, len(run.groups) / EVICTED_TURNS) < self._chance

    def _wake_waiters(self, process: Process, *, is_at_rest: bool) -> None:
        waiting, self._waiting = self._waiting, []
        for who, future in waiting:
            if who is not process:
                self._waiting.append((who, future))
            elif not future.done():  # The waiter may have been cancelled.
                future.set_result(is_at_rest)


def _is_async(function: Any) -> bool:
    call: Any = getattr(function, "__call__", None)  # noqa: B004 - its kind is asked
    return inspect.iscoroutinefunction(function) or inspect.iscoroutinefunction(call)


def _is_negative(duration: Duration) -> bool:
    if isinstance(duration, str):
        return duration.lstrip().startswith("-")
    return duration < timedelta(0) if isinstance(duration, timedelta) else duration < 0


def _check_seed(seed: int) -> int:
    if type(seed) is not int:
        raise TypeError(f"seed={seed!r}: expected an integer")
    if seed < 0:
        raise ValueError(f"seed={seed!r}: expected 0 or more")
    return seed


def _check_events(events_max: int) -> int:
    if type(events_max) is not int or events_max < 1:
        raise ValueError(f"events_max={events_max!r}: expected an integer of at least 1")
    return events_max


def _check_faults(faults: Faults | None) -> Faults:
    given: Any = faults
    if not isinstance(given, Faults | None):
        raise TypeError(f"faults={given!r}: expected fusee.testing.Faults(...)")
    return given or Faults()


def _check_workflows(workflows: Workflows) -> list[Workflow[Any, Any]]:
    given: Any = workflows
    if isinstance(given, Workflow):
        raise TypeError(f"Simulator takes a list of workflows: Simulator([{given.__name__}])")
    if not isinstance(given, Iterable):
        raise TypeError(f"Simulator takes a list of workflows, not {given!r}")
    found = list(cast("Iterable[Workflow[Any, Any]]", given))
    for workflow in found:
        if not isinstance(workflow, Workflow):  # pyright: ignore[reportUnnecessaryIsInstance]
            raise TypeError(
                f"Simulator([...]) takes functions decorated with @fusee.workflow, not {workflow!r}"
            )
    return found
