"""`engine.sync`: the calls of an engine for code without an event loop.

Each method runs the method of the same name of `Engine` or `Run` on the engine's loop, and blocks
until that returns.
"""

from collections.abc import Awaitable, Callable, Iterable, Mapping
from typing import Any, Generic, Literal, Self, TypeVar, overload

from fusee.base.durations import seconds
from fusee.base.errors import AlreadyFinished, AlreadyRunning, UpdateRejected
from fusee.embed.calls import EngineCalls
from fusee.embed.limits import SyncLimits
lazy from fusee.embed.bulk import NamedRun, SyncBulk
lazy from fusee.embed.loop_bridge import LoopBridge
lazy from fusee.embed.queues import SyncQueues
lazy from fusee.embed.run_handle import Run, SignalDropped
lazy from fusee.embed.run_list import RunList
lazy from fusee.embed.schedules import SyncSchedules
lazy from fusee.embed.streams import StreamItem, StreamRestart, SyncStreamReader
lazy from fusee.embed.update_handle import UpdateHandle
lazy from fusee.engine.command_types import OnConflict, Reuse
lazy from fusee.engine.reports.describe import JournalEntry, RunInfo, RunListRow
lazy from fusee.engine.reports.list_types import BulkResult, RunCount
lazy from fusee.engine.reports.tree import RunTree
lazy from fusee.engine.reset_types import Reapply
lazy from fusee.sdk.messages import QueryCaller, SignalSender, UpdateSender
lazy from fusee.sdk.ops.search import SearchChange
lazy from fusee.sdk.queues import Queue
lazy from fusee.sdk.retry import Duration
lazy from fusee.sdk.streams import StreamSource
lazy from fusee.sdk.workflow import Workflow

R = TypeVar("R")
A = TypeVar("A")


class OpenableEngine(EngineCalls):
    """What `SyncEngine` wraps: the calls of an engine, which `Engine` also opens and closes."""

    async def __aenter__(self) -> Self:
        raise NotImplementedError

    async def close(self, drain: Duration | None = None) -> None:
        """Close the engine."""
        raise NotImplementedError


class SyncEngine:
    """The blocking form of an engine, for Flask, Django and scripts. Get it as `engine.sync`.

    Any number of threads may use it at once. Besides the errors of `Engine`, a call raises
    `RuntimeError` in a thread that runs an event loop, and `ForkedEngine` in a process that was
    forked after the engine was opened. Ctrl-C ends a wait, but never the run.
    """

    __slots__ = ("_bridge", "_engine")

    def __init__(self, engine: OpenableEngine, bridge: LoopBridge) -> None:
        self._engine = engine
        self._bridge = bridge

    def open(self, *, lock_timeout: Duration = 0) -> None:
        """Open the engine on an event loop in a background thread, unless it is already open there.

        The engine stays open until `close` is called or the last non-daemon thread ends.

        Args:
            lock_timeout: How long to wait if another process has the directory open or listens at
                one of the engine's ports, as the previous web server process does during a reload.

        Raises:
            DirectoryLocked: The directory is still locked after `lock_timeout`.
            OSError: A port is still in use after `lock_timeout`, or cannot be bound at all.
        """
        self._bridge.open(self._engine, seconds(lock_timeout))

    def close(self, drain: Duration | None = None) -> None:
        """Close the engine; see `Engine.close`. Ctrl-C during the drain cuts the steps off."""
        self._bridge.close(self._engine, None if drain is None else seconds(drain))

    def options(
        self,
        *,
        on_conflict: OnConflict | None = None,
        reuse: Reuse | None = None,
        version: str | None = None,
        request_id: str | None = None,
        search: Iterable[SearchChange] | None = None,
        delay: Duration | None = None,
        timeout: Duration | None = None,
        timeout_grace: Duration | None = None,
        memo: Mapping[str, Any] | None = None,
        queue: Queue | str | None = None,
        priority: int | None = None,
        queue_timeout: Duration | None = None,
        debounce: Duration | None = None,
        debounce_max: Duration | None = None,
        wait_for_worker: bool | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> SyncEngine:
        """Return this engine with options for `start` and `run`; see `Engine.options`."""
        view = self._engine.options(
            on_conflict=on_conflict,
            reuse=reuse,
            version=version,
            request_id=request_id,
            search=search,
            delay=delay,
            timeout=timeout,
            timeout_grace=timeout_grace,
            memo=memo,
            queue=queue,
            priority=priority,
            queue_timeout=queue_timeout,
            debounce=debounce,
            debounce_max=debounce_max,
            wait_for_worker=wait_for_worker,
            headers=headers,
        )
        return SyncEngine(view, self._bridge)

    @property
    def queues(self) -> SyncQueues:
        """Lists and changes queues; see `Engine.queues`."""
        return SyncQueues(self._engine.queues, self._bridge)

    @property
    def limits(self) -> SyncLimits:
        """Lists and changes limits; see `Engine.limits`."""
        return SyncLimits(self._engine.limits, self._bridge)

    @property
    def schedules(self) -> SyncSchedules:
        """The schedules; see `Engine.schedules`."""
        return SyncSchedules(self._engine.schedules, self._bridge)

    def start[**P, R](
        self, workflow: Workflow[P, R], workflow_id: str, /, *args: P.args, **kwargs: P.kwargs
    ) -> SyncRun[R]:
        """Start a run and return once that is durable; see `Engine.start`."""
        run = self._starting(lambda: self._engine.start(workflow, workflow_id, *args, **kwargs))
        return SyncRun(run, self._bridge)

    def run[**P, R](
        self, workflow: Workflow[P, R], workflow_id: str, /, *args: P.args, **kwargs: P.kwargs
    ) -> R:
        """Start a run and wait for its result; see `Engine.run`."""
        return self._starting(lambda: self._engine.run(workflow, workflow_id, *args, **kwargs))

    def signal_with_start[**P, R, T](
        self,
        workflow: Workflow[P, R],
        workflow_id: str,
        signal: SignalSender[T] | str,
        value: T,
        /,
        *args: P.args,
        **kwargs: P.kwargs,
    ) -> SyncRun[R]:
        """Start a run and send it a signal; see `Engine.signal_with_start`."""
        run = self._starting(
            lambda: self._engine.signal_with_start(
                workflow, workflow_id, signal, value, *args, **kwargs
            )
        )
        return SyncRun(run, self._bridge)

    def update_with_start[**P, R, T, A](
        self,
        workflow: Workflow[P, R],
        workflow_id: str,
        update: UpdateSender[T, A] | str,
        value: T,
        /,
        *args: P.args,
        **kwargs: P.kwargs,
    ) -> tuple[SyncRun[R], A]:
        """Start a run and send it an update; see `Engine.update_with_start`."""
        run, result = self._starting(
            lambda: self._engine.update_with_start(
                workflow, workflow_id, update, value, *args, **kwargs
            )
        )
        return SyncRun(run, self._bridge), result

    def get[**P, R](self, workflow: Workflow[P, R] | str, workflow_id: str) -> SyncRun[R]:
        """Return a handle of the newest run of an ID; see `Engine.get`."""
        return SyncRun(self._engine.get(workflow, workflow_id), self._bridge)

    def runs(
        self,
        query: str = "",
        *,
        match: Iterable[SearchChange] = (),
        limit: int | None = None,
        cursor: str | None = None,
    ) -> SyncRunList:
        """Return an iterator of runs, the newest first; see `Engine.runs`."""
        runs = self._engine.runs(query, match=match, limit=limit, cursor=cursor)
        return SyncRunList(runs, self._bridge)

    def count(self, query: str = "", *, match: Iterable[SearchChange] = ()) -> RunCount:
        """Return how many runs match; see `Engine.count`."""
        values = tuple(match)  # A lazy iterable, such as a query set, belongs to this thread.
        return self._bridge.call(lambda: self._engine.count(query, match=values))

    def bulk(
        self,
        runs: str | Iterable[str | NamedRun],
        *,
        match: Iterable[SearchChange] = (),
        request_id: str | None = None,
        progress: Callable[[BulkResult], object] | None = None,
    ) -> SyncBulk:
        """Return an object that acts on many runs; see `Engine.bulk`."""
        calls = self._engine.bulk(runs, match=match, request_id=request_id, progress=progress)
        return SyncBulk(calls, self._bridge)

    def tree(self, workflow_id: str, ordinal: int | None = None) -> RunTree:
        """Return a run with the runs that it is linked with; see `Engine.tree`."""
        return self._bridge.call(lambda: self._engine.tree(workflow_id, ordinal))

    def delete(self, workflow_id: str, ordinal: int | None = None) -> bool:
        """Delete a run that has ended; see `Engine.delete`."""
        return self._bridge.call(lambda: self._engine.delete(workflow_id, ordinal))

    def complete(self, token: str, value: object = None) -> None:
        """Give a value to a `ctx.await_completion`; see `Engine.complete`."""
        self._bridge.call(lambda: self._engine.complete(token, value))

    def fail(self, token: str, error: Exception | str) -> None:
        """Make a `ctx.await_completion` raise an exception; see `Engine.fail`."""
        self._bridge.call(lambda: self._engine.fail(token, error))

    def heartbeat(self, token: str, details: object = None) -> None:
        """Report that the holder of a token is still working; see `Engine.heartbeat`."""
        self._bridge.call(lambda: self._engine.heartbeat(token, details))

    def _starting[T](self, start: Callable[[], Awaitable[T]]) -> T:
        try:
            return self._bridge.call(start)
        except (AlreadyRunning, AlreadyFinished, UpdateRejected) as error:
            error.run = SyncRun[Any](error.run, self._bridge)
            raise


class SyncRun(Generic[R]):
    """The blocking form of `Run`, with the same attributes and methods."""

    __slots__ = ("_bridge", "_run", "id", "input_differs", "ordinal", "started_by_me")

    def __init__(self, run: Run[R], bridge: LoopBridge) -> None:
        self._run = run
        self._bridge = bridge
        self.id = run.id
        self.ordinal = run.ordinal
        self.started_by_me = run.started_by_me
        self.input_differs = run.input_differs

    def __repr__(self) -> str:
        return repr(self._run)

    def result(self, timeout: Duration | None = None) -> R:
        """Wait for the run's result; see `Run.result`."""
        return self._bridge.call(lambda: self._run.result(timeout))

    @overload
    def signal(
        self, signal: SignalSender[None], /, *, signal_id: str | None = None
    ) -> SignalDropped | None: ...
    @overload
    def signal[T](
        self, signal: SignalSender[T], value: T, /, *, signal_id: str | None = None
    ) -> SignalDropped | None: ...
    @overload
    def signal(
        self, signal: str, value: Any = None, /, *, signal_id: str | None = None
    ) -> SignalDropped | None: ...
    def signal(
        self, signal: Any, value: Any = None, /, *, signal_id: str | None = None
    ) -> SignalDropped | None:
        """Send a signal and return once it is durable; see `Run.signal`."""
        return self._bridge.call(lambda: self._run.signal(signal, value, signal_id=signal_id))

    @overload
    def query[A](self, query: QueryCaller[None, A], /) -> A: ...
    @overload
    def query[T, A](self, query: QueryCaller[T, A], value: T, /) -> A: ...
    @overload
    def query(self, query: str, value: Any = None, /) -> Any: ...
    def query(self, query: Any, value: Any = None, /) -> Any:
        """Ask the run a question; see `Run.query`."""
        ask: Callable[[Any, Any], Awaitable[Any]] = self._run.query
        return self._bridge.call(lambda: ask(query, value))

    @overload
    def read[T](
        self, stream: StreamSource[T], /, *, after: int | None = None, restarts: Literal[False]
    ) -> SyncStreamReader[StreamItem[T]]: ...
    @overload
    def read[T](
        self,
        stream: StreamSource[T],
        /,
        *,
        after: int | None = None,
        restarts: bool | Literal["all"] = True,
    ) -> SyncStreamReader[StreamItem[T] | StreamRestart]: ...
    @overload
    def read(
        self, stream: str, /, *, after: int | None = None, restarts: Literal[False]
    ) -> SyncStreamReader[StreamItem[Any]]: ...
    @overload
    def read(
        self, stream: str, /, *, after: int | None = None, restarts: bool | Literal["all"] = True
    ) -> SyncStreamReader[StreamItem[Any] | StreamRestart]: ...
    def read(
        self, stream: Any, /, *, after: int | None = None, restarts: bool | Literal["all"] = True
    ) -> SyncStreamReader[Any]:
        """Return an iterator over a stream's items; see `Run.read`."""
        reader = self._run.read(stream, after=after, restarts=restarts)
        return SyncStreamReader(reader, self._bridge)

    @overload
    def latest[T](self, stream: StreamSource[T], /, *, timeout: Duration | None = None) -> T: ...
    @overload
    def latest(self, stream: str, /, *, timeout: Duration | None = None) -> Any: ...
    def latest(self, stream: Any, /, *, timeout: Duration | None = None) -> Any:
        """Return the newest value of a stream, or wait for the first; see `Run.latest`."""
        return self._bridge.call(lambda: self._run.latest(stream, timeout=timeout))

    def cancel(self, reason: str = "") -> None:
        """Ask the run to stop; see `Run.cancel`."""
        self._bridge.call(lambda: self._run.cancel(reason))

    def terminate(self, reason: str = "") -> None:
        """End the run without running its code; see `Run.terminate`."""
        self._bridge.call(lambda: self._run.terminate(reason))

    def pause(self, reason: str = "") -> None:
        """Stop the run from advancing; see `Run.pause`."""
        self._bridge.call(lambda: self._run.pause(reason))

    def resume(self, reason: str = "") -> None:
        """Let a paused run continue; see `Run.resume`."""
        self._bridge.call(lambda: self._run.resume(reason))

    @overload
    def update[A](
        self,
        update: UpdateSender[None, A],
        /,
        *,
        update_id: str | None = None,
        timeout: Duration | None = None,
    ) -> A: ...
    @overload
    def update[T, A](
        self,
        update: UpdateSender[T, A],
        value: T,
        /,
        *,
        update_id: str | None = None,
        timeout: Duration | None = None,
    ) -> A: ...
    @overload
    def update(
        self,
        update: str,
        value: Any = None,
        /,
        *,
        update_id: str | None = None,
        timeout: Duration | None = None,
    ) -> Any: ...
    def update(
        self,
        update: Any,
        value: Any = None,
        /,
        *,
        update_id: str | None = None,
        timeout: Duration | None = None,
    ) -> Any:
        """Send an update and wait for its result; see `Run.update`."""
        send: Callable[..., Awaitable[Any]] = self._run.update
        return self._updating(lambda: send(update, value, update_id=update_id, timeout=timeout))

    @overload
    def start_update[A](
        self,
        update: UpdateSender[None, A],
        /,
        *,
        update_id: str | None = None,
        timeout: Duration | None = None,
    ) -> SyncUpdateHandle[A]: ...
    @overload
    def start_update[T, A](
        self,
        update: UpdateSender[T, A],
        value: T,
        /,
        *,
        update_id: str | None = None,
        timeout: Duration | None = None,
    ) -> SyncUpdateHandle[A]: ...
    @overload
    def start_update(
        self,
        update: str,
        value: Any = None,
        /,
        *,
        update_id: str | None = None,
        timeout: Duration | None = None,
    ) -> SyncUpdateHandle[Any]: ...
    def start_update(
        self,
        update: UpdateSender[Any, Any] | str,
        value: Any = None,
        /,
        *,
        update_id: str | None = None,
        timeout: Duration | None = None,
    ) -> SyncUpdateHandle[Any]:
        """Send an update and wait until the run has accepted it; see `Run.start_update`."""
        send: Callable[..., Awaitable[UpdateHandle[Any]]] = self._run.start_update
        handle = self._updating(lambda: send(update, value, update_id=update_id, timeout=timeout))
        return SyncUpdateHandle(handle, self._updating)

    @overload
    def get_update[A](
        self, update: UpdateSender[Any, A], update_id: str, /
    ) -> SyncUpdateHandle[A]: ...
    @overload
    def get_update(self, update: str, update_id: str, /) -> SyncUpdateHandle[Any]: ...
    def get_update(
        self, update: UpdateSender[Any, Any] | str, update_id: str, /
    ) -> SyncUpdateHandle[Any]:
        """Return a handle for an update that was sent earlier; see `Run.get_update`."""
        return SyncUpdateHandle(self._run.get_update(update, update_id), self._updating)

    def _updating[T](self, call: Callable[[], Awaitable[T]]) -> T:
        try:
            return self._bridge.call(call)
        except UpdateRejected as error:
            error.run = self
            raise

    def retry(
        self,
        reason: str = "",
        *,
        accept_inputs: bool = False,
        start: Literal["repeat", "new"] | None = None,
    ) -> SyncRun[R]:
        """Continue a failed or held run; see `Run.retry`."""
        run = self._bridge.call(
            lambda: self._run.retry(reason, accept_inputs=accept_inputs, start=start)
        )
        return SyncRun(run, self._bridge)

    def reset(
        self,
        *,
        to: int | str,
        new_id: str | None = None,
        reapply: Reapply = "all",
        version: str | None = None,
        repeat_effects: bool = False,
        reason: str = "",
    ) -> SyncRun[R]:
        """Start the next run of this ID from a position of this run; see `Run.reset`."""
        run = self._bridge.call(
            lambda: self._run.reset(
                to=to,
                new_id=new_id,
                reapply=reapply,
                version=version,
                repeat_effects=repeat_effects,
                reason=reason,
            )
        )
        return SyncRun(run, self._bridge)

    def describe(self) -> RunInfo:
        """Return the state of the run; see `Run.describe`."""
        return self._bridge.call(self._run.describe)

    def journal(self, *, full_inputs: bool = True) -> list[JournalEntry]:
        """Return the operations of the run; see `Run.journal`."""
        return self._bridge.call(lambda: self._run.journal(full_inputs=full_inputs))


class SyncUpdateHandle(Generic[A]):
    """The blocking form of `UpdateHandle`, with the same attribute and method."""

    __slots__ = ("_call", "_handle", "id")

    def __init__(
        self, handle: UpdateHandle[A], call: Callable[[Callable[[], Awaitable[A]]], A]
    ) -> None:
        self._handle = handle
        self._call = call
        self.id = handle.id

    def __repr__(self) -> str:
        return repr(self._handle)

    def result(self, timeout: Duration | None = None) -> A:
        """Wait for the update's result; see `UpdateHandle.result`."""
        return self._call(lambda: self._handle.result(timeout))


class SyncRunList:
    """Runs that match a query, read page by page: `for row in engine.sync.runs(...)`."""

    __slots__ = ("_bridge", "_runs")

    def __init__(self, runs: RunList, bridge: LoopBridge) -> None:
        self._runs = runs
        self._bridge = bridge

    @property
    def cursor(self) -> str | None:
        """Where the next list of this query continues; None if there are no more runs."""
        return self._runs.cursor

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> RunListRow:
        row = self._bridge.call(lambda: anext(self._runs, None))
        if row is None:
            raise StopIteration
        return row
