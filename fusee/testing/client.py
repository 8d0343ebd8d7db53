"""`sim.engine`, the engine client of the scenario and of steps.

The scenario's calls survive a crash of the simulated process. When the connection breaks, a caller
cannot know whether its call was applied. The client therefore retries with the same request ID or
signal ID until a process replies.

A step calls the engine of its own process, as in production. Its call ends with that process, and
the step makes a new call when it runs again.
"""

from asyncio import _get_running_loop  # pyright: ignore[reportPrivateUsage]
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from typing import Any, cast

from msgspec.structs import replace

from fusee.api.requests import ReadItemsRequest, Request, ResultRequest
from fusee.base.durations import to_us
from fusee.base.errors import (
    AlreadyFinished,
    AlreadyRunning,
    EngineStopped,
    QueryFailed,
    RunStoreDamaged,
)
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.embed.calls import EngineCalls
from fusee.embed.options import StartOptions
from fusee.embed.run_handle import Run
from fusee.embed.sync import SyncEngine
from fusee.engine.runs.lookup import committed_ordinal
from fusee.loop.illegal import refuse
from fusee.loop.workflow_loop import in_workflow_code
from fusee.sdk.current import CURRENT
from fusee.sdk.workflow import Workflow
from fusee.step_worker.serving import Serving, check_serving, steps_by_name
from fusee.testing.blocking_calls import SimBridge
from fusee.testing.cold_process import ColdRegistry, as_current_class
lazy from fusee.embed.engine import Engine
lazy from fusee.record.kinds import Closed
lazy from fusee.sdk.interceptors import InterceptorChain
lazy from fusee.testing.world.world import World
lazy from fusee.wire.calls import StartMessage


def check_outside(world: World, what: str) -> None:
    """Raise an error unless the caller is the scenario, which runs outside all processes."""
    if _get_running_loop() is world.outside:
        return
    if in_workflow_code():
        refuse(
            what,
            "only the scenario can call it; a workflow uses ctx.external(id) and ctx.step(...)",
        )
    if CURRENT.get(None) is not None:
        raise RuntimeError(
            f"{what} was called in a step, which runs inside the simulated process; call it "
            "from the scenario"
        )
    raise RuntimeError(f"{what} was called outside sim.run(scenario); call it from the scenario")


def _own_engine(world: World, what: str) -> Engine | None:
    """Return the engine of the step that is calling, or None if the scenario is."""
    if world.is_unwinding:
        raise EngineStopped("the simulated process has ended")
    process = world.process
    if process is not None and _get_running_loop() is process.loop:
        return process.engine
    check_outside(world, what)
    return None


class SimEngine(EngineCalls):
    """Offers the calls of `fusee.Engine`, and sends them to the current simulated process."""

    def __init__(self, world: World, interceptors: InterceptorChain | None = None) -> None:
        self._world = world
        self._options = StartOptions(interceptors=interceptors)

    @property
    def sync(self) -> SyncEngine:
        """The same calls in blocking form, for synchronous steps and views."""
        return SyncEngine(cast("Any", self), cast("Any", SimBridge(self._world)))

    def serve(
        self,
        *pools: str,
        steps: Iterable[Callable[..., Any]],
        slots: int = 1,
        own_loop: bool = False,
    ) -> None:
        """Check the arguments of `Engine.serve`. The simulator runs all steps of pools itself."""
        check_serving(Serving(pools, steps_by_name(steps), slots, own_loop), ())

    async def _start[R](
        self,
        workflow: Workflow[Any, R],
        workflow_id: str,
        args: tuple[Any, ...],
        kwargs: dict[str, Any],
        *,
        is_acknowledged: bool,
        message: StartMessage | None = None,
    ) -> Run[R]:
        own = _own_engine(self._world, "sim.engine.start(...)")
        if (chain := self._options.interceptors) is not None:
            # A cold process has its own interceptors.
            chain = chain if own is None else own.runtime.registry.interceptors or chain
            return await self._start_intercepted(
                chain, workflow, workflow_id, args, kwargs, message
            )
        options, client = self._options, self._client()
        world = self._world
        world.trace.add(world.now_us, "start", workflow_id, str(getattr(workflow, "name", "")))
        request_id = options.request_id or world.random.randbytes(16).hex()
        if message is not None:  # The call is repeated after a crash, like a user's own retry.
            message = replace(message, is_id_given=True)

        def make(engine: Engine) -> Awaitable[Run[R]]:
            given: Any = (args, kwargs)
            registry = engine.runtime.registry
            asked: Any = workflow
            if isinstance(registry, ColdRegistry) and isinstance(asked, Workflow):
                given = registry.call(workflow, options.version, given)
            engine = engine._with_options(replace(options, request_id=request_id))
            if message is not None:
                return engine._start(  # pyright: ignore[reportPrivateUsage]
                    workflow, workflow_id, given[0], given[1], is_acknowledged=True, message=message
                )
            return engine.start(workflow, workflow_id, *given[0], **given[1])

        try:
            run = await (self._world.call(make) if own is None else make(own))
        except (AlreadyRunning, AlreadyFinished) as error:
            error.run = _handle_for(client, error.run, workflow)
            raise
        return _handle_for(client, run, workflow)

    def _new_id(self) -> str:
        return self._world.random.randbytes(16).hex()

    def _client(self) -> SimClient:
        return SimClient(self._world)


def _handle_for[R](client: SimClient, run: Run[Any], workflow: Workflow[Any, R]) -> Run[R]:
    """Return a run handle that keeps working after the process that created it has crashed."""
    return Run(
        client,
        run.id,
        run.ordinal,
        workflow.signature.result_codec,
        started_by_me=run.started_by_me,
        input_differs=run.input_differs,
        after=run._after,  # pyright: ignore[reportPrivateUsage]
    )


def _newest_run(engine: Engine, request: Request[Any]) -> int:
    """Return the run that a request without an ordinal reaches now, or 0 if that is uncertain."""
    workflow_id, core = request.routing_id, engine.runtime.core
    if request.retry not in ("since", "same_run") or getattr(request, "ordinal", 0) is not None:
        return 0
    assert workflow_id is not None, request
    with suppress(RunStoreDamaged):  # The call itself reports that.
        ordinal = committed_ordinal(core, workflow_id)
        if request.retry == "since":
            return max(1, ordinal)
        return ordinal if ordinal == core.table.last_ordinal(workflow_id) else 0
    return 0


def _for_same_run[T](request: Request[T], newest: int) -> Request[T]:
    """Return a retry that cannot reach a later run, as a real client's cannot (CA-7)."""
    if not newest:
        return request
    return (
        request.for_retry(newest) if request.retry == "since" else replace(request, ordinal=newest)
    )


class SimClient:
    """Sends requests to the current simulated process. Implements `api.requests.Caller`."""

    def __init__(self, world: World) -> None:
        self._world = world

    @property
    def format_level(self) -> int:
        """See `Caller.format_level`."""
        return NEWEST_LEVEL

    async def call[T](self, request: Request[T]) -> T:
        """Execute a request. For the scenario, retry it after each process crash."""
        world = self._world
        own = _own_engine(world, "a method of a run handle")
        asked: object = request
        if isinstance(asked, ReadItemsRequest) and asked.wait_ms:
            # A reader that asks again every few seconds would hide that a scenario is stuck.
            request = replace(request, wait_ms=None)
        if own is not None:
            return await own.runtime.client.call(request)
        if isinstance(asked, ResultRequest) and asked.timeout_s is not None:
            return cast("T", await self._result_within(asked, asked.timeout_s))
        if request.traits.generated_id is not None:
            world.trace.add(world.now_us, *request.summary())
            # The first attempt has the form of a retry too, because each one sends the same.
            request = request.for_first_attempt(world.random.randbytes).for_retry()
        return await self._ask(lambda: request)

    def _send[T](self, engine: Engine, request: Request[T]) -> Awaitable[T]:
        return engine.runtime.client.call(request)

    async def _ask[T](self, request: Callable[[], Request[T]]) -> T:
        newest: int | None = None

        def send(engine: Engine) -> Awaitable[T]:
            nonlocal newest
            if newest is not None:
                return self._send(engine, _for_same_run(request(), newest))
            newest = _newest_run(engine, first := request())
            return self._send(engine, first)

        try:
            return await self._world.call(send)
        except QueryFailed as error:
            if error.__cause__ is not None:
                # A cold process raised its own copy of the class.
                error.__cause__ = as_current_class(error.__cause__)
            raise

    async def _result_within(self, request: ResultRequest, timeout_s: float) -> tuple[int, Closed]:
        """Wait for a run to end. After a crash, the next process gets the rest of the timeout."""
        until_us = self._world.now_us + to_us(timeout_s)

        def with_time_left() -> ResultRequest:
            return replace(request, timeout_s=max(0, until_us - self._world.now_us) / 1e6)

        try:
            return await self._ask(with_time_left)
        except TimeoutError:  # Its message has only the remaining time.
            raise TimeoutError(
                f"run {request.workflow_id!r} did not end within {timeout_s:g} s; only the wait is "
                "over, and describe() says where the run is"
            ) from None
