"""Interceptors: the application's code around a start, a run and the attempt of a step.

An interceptor is no part of a run. It has no position in the journal, cannot call operations, and
cannot change an outcome, so it may be added or removed while runs are open (IC-1). Only a start can
be refused by it, because a caller then gets the error and nothing is recorded.
"""

import inspect
import pickle
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from contextvars import Context as VarContext
from dataclasses import dataclass
from functools import cached_property, partial
from traceback import format_tb
from typing import Any, Literal
lazy from contextlib import AbstractContextManager

from fusee.api.run_options import decode_headers, read_only_headers
from fusee.base.exceptions import link_of
from fusee.base.exits import pass_on_exit
from fusee.base.logging import logger
from fusee.journal.skipped_inputs import FullReplayNeeded
from fusee.loop.current_loop import RunningLoop
from fusee.sdk.current import CURRENT, InterceptedStep
from fusee.values.failure.recorded import repr_of
lazy from fusee.engine.runs.run_state import RunState
lazy from fusee.journal.machine import Machine

_Method = Literal["start", "run", "step"]
LOGGER = logger("fusee")


@dataclass(frozen=True)
class InterceptedStart:
    """The argument of `Interceptor.start`.

    Attributes:
        id: The workflow ID.
        workflow: The workflow's name.
        headers: The headers that the run will get. An interceptor may change this dict.
    """

    id: str
    workflow: str
    headers: dict[str, str]


@dataclass
class InterceptedRun:
    """The argument of `Interceptor.run`.

    Attributes:
        id: The workflow ID.
        ordinal: The number of the run among those of its ID, from 1.
        workflow: The workflow's name.
        headers: The run's headers.
        is_replaying: Whether the code begins by replaying a journal.
        has_ended: At the end of the block, whether the run has ended inside it. Otherwise its code
            only leaves memory.
    """

    id: str
    ordinal: int
    workflow: str
    headers: Mapping[str, str]
    is_replaying: bool
    has_ended: bool = False


class Interceptor:
    """Surrounds starts, runs and steps: `Engine.open(..., interceptors=[Tenants()])`.

    Override the methods that you need. Each returns a context manager, usually by
    `@contextlib.contextmanager`, or None if it has nothing to do afterwards. The block sees the
    exception of the work inside it, and can neither suppress nor replace it.

    If `start` raises before its block, the caller gets the error, and nothing is started. Every
    other error of an interceptor is logged, and the work goes on as it would without it.
    """

    def start(self, start: InterceptedStart, /) -> AbstractContextManager[object] | None:
        """Surround a start by Python code, in the caller's context. Set the run's headers here.

        A child is not intercepted: it gets the headers of its parent.
        """
        return None

    def run(self, run: InterceptedRun, /) -> AbstractContextManager[object] | None:
        """Surround the time for which a run's code is in memory. Each replay has a new block.

        The code and its handlers see the context variables that the block sets. The method is not
        workflow code, and no event loop is current in it. It must not block.
        """
        return None

    def step(self, step: InterceptedStep, /) -> AbstractContextManager[object] | None:
        """Surround one attempt of a step, in the task, thread or process that calls its function.

        For an async step it runs on the event loop, and must not block.
        """
        return None


class _Block[T]:
    """The nested blocks that one method of several interceptors returns, the first outermost."""

    def __init__(self, interceptors: Sequence[Interceptor], method: _Method, argument: T) -> None:
        self._interceptors = interceptors
        self._method = method
        self._argument = argument
        self._entered: list[tuple[Interceptor, AbstractContextManager[object]]] = []

    def __enter__(self) -> T:
        for interceptor in self._interceptors:
            try:
                manager = getattr(interceptor, self._method)(self._argument)
                if manager is not None:
                    manager.__enter__()
                    self._entered.append((interceptor, manager))
            except BaseException as error:
                if self._method == "start":
                    self.end(error)
                    raise
                self._log(interceptor, error)
        return self._argument

    def __exit__(self, _kind: object, error: BaseException | None, _trace: object) -> None:
        self.end(error)

    def end(self, error: BaseException | None) -> None:
        """Leave all blocks. Each sees `error`, whatever the others do with it (IC-2)."""
        kind = None if error is None else type(error)
        trace = None if error is None else link_of(error, "__traceback__")
        while self._entered:
            interceptor, manager = self._entered.pop()
            try:
                manager.__exit__(kind, error, trace)
            except BaseException as raised:
                if raised is not error:
                    self._log(interceptor, raised)

    def _log(self, interceptor: Interceptor, error: BaseException) -> None:
        """Log an error without its message, which may quote a header (EN-6)."""
        pass_on_exit(error)
        about: Any = self._argument
        LOGGER.error(
            "the interceptor %s.%s raised %s for %s, which goes on without it\n%s",
            type(interceptor).__qualname__,
            self._method,
            type(error).__qualname__,
            about.key if self._method == "step" else about.id,
            "".join(format_tb(link_of(error, "__traceback__"))).rstrip(),
        )


class RunBlock:
    """The blocks around the code of one run. They begin and end between its turns (IC-1)."""

    def __init__(
        self,
        interceptors: Sequence[Interceptor],
        run: RunState,
        machine: Machine,
        variables: VarContext,
    ) -> None:
        self._run, self._machine, self._variables = run, machine, variables
        self._is_view = run.viewing or run.closed_status is not None
        self._intercepted = InterceptedRun(
            run.workflow_id,
            run.ordinal,
            machine.facts.workflow,
            read_only_headers(run.facts().headers),
            machine.replaying,
        )
        self.error: BaseException | None = None
        """The exception with which the code has ended."""
        self._block = _Block(interceptors, "run", self._intercepted)
        with RunningLoop():
            variables.run(self._block.__enter__)

    def close(self) -> None:
        """Leave the blocks. A replay that only serves a query reports no end and no error."""
        error = self._machine.mismatch if self.error is None else self.error
        self.error = None  # Its traceback refers to the run's code, which refers to this object.
        self._intercepted.has_ended = not self._is_view and self._run.closed_status is not None
        if self._is_view or isinstance(error, FullReplayNeeded):
            error = None
        with RunningLoop():
            self._variables.run(self._block.end, error)


class InterceptorChain:
    """The checked interceptors of one engine, database or step worker."""

    def __init__(self, interceptors: Iterable[Interceptor]) -> None:
        if not isinstance(interceptors, Iterable):  # pyright: ignore[reportUnnecessaryIsInstance]
            raise TypeError(f"interceptors={interceptors!r}: pass a list of interceptors")
        self.all = [_checked(interceptor) for interceptor in interceptors]
        self.of_starts, self.of_runs, self.of_steps = (
            [one for one in self.all if _overrides(one, method)]
            for method in ("start", "run", "step")
        )

    def around_start(
        self, workflow_id: str, workflow: object, headers: bytes
    ) -> AbstractContextManager[InterceptedStart, None]:
        """Return the block of a start. Its caller checks the arguments inside it."""
        name = getattr(workflow, "name", "")
        start = InterceptedStart(workflow_id, name, decode_headers(headers))
        return _Block(self.of_starts, "start", start)

    def around_run(self, run: RunState, machine: Machine, variables: VarContext) -> RunBlock:
        """Enter the blocks of a run whose code has the context variables `variables`."""
        return RunBlock(self.of_runs, run, machine, variables)

    def around_step(self, function: Callable[..., Any], *, is_async: bool) -> Callable[..., Any]:
        """Return a function that calls a step's function inside the blocks of its attempt."""
        return partial(_call_async if is_async else _call, self.of_steps, function)

    def around_process_step(self, function: Callable[..., Any]) -> Callable[..., Any]:
        """Like `around_step`, for a function that is pickled and sent to a step process."""
        return partial(_call, self._picklable, function)

    @cached_property
    def _picklable(self) -> list[Interceptor]:
        picklable: list[Interceptor] = []
        for interceptor in self.of_steps:
            try:
                pickle.dumps(interceptor)
            except Exception as error:
                LOGGER.error(
                    "steps with process=True run without the interceptor %s, which cannot be"
                    " pickled: %s; define its class at the top level of a module, and keep clients"
                    " and locks out of its attributes",
                    type(interceptor).__qualname__,
                    repr_of(error),
                )
            else:
                picklable.append(interceptor)
        return picklable


def _call(
    interceptors: Sequence[Interceptor], function: Callable[..., Any], /, *args: Any, **kwargs: Any
) -> Any:
    with _step_block(interceptors, function, args, kwargs):
        result = function(*args, **kwargs)
    # An awaitable runs in another thread and context, so it needs blocks of its own.
    return _await(interceptors, result) if inspect.isawaitable(result) else result


async def _await(interceptors: Sequence[Interceptor], awaitable: Awaitable[Any]) -> Any:
    with _Block(interceptors, "step", CURRENT.get()):
        return await awaitable


async def _call_async(
    interceptors: Sequence[Interceptor],
    function: Callable[..., Awaitable[Any]],
    /,
    *args: Any,
    **kwargs: Any,
) -> Any:
    with _step_block(interceptors, function, args, kwargs):
        return await function(*args, **kwargs)


def _step_block(
    interceptors: Sequence[Interceptor],
    function: Callable[..., Any],
    args: tuple[Any, ...],
    kwargs: dict[str, Any],
) -> _Block[InterceptedStep]:
    step = CURRENT.get()
    step.function_call = (function, args, kwargs)
    return _Block(interceptors, "step", step)


def _overrides(interceptor: Interceptor, method: str) -> bool:
    bound = getattr(interceptor, method)
    return getattr(bound, "__func__", None) is not getattr(Interceptor, method)


def _checked(interceptor: object) -> Interceptor:
    """Refuse what would fail at every call, where the error could only be logged."""
    if not isinstance(interceptor, Interceptor):
        raise TypeError(
            f"interceptors takes instances of subclasses of fusee.Interceptor, not {interceptor!r}"
        )
    if not any(_overrides(interceptor, name) for name in ("start", "run", "step")):
        raise TypeError(
            f"{type(interceptor).__qualname__} defines none of the methods `start`, `run` and"
            " `step`, so Fusee would never call it"
        )
    for name in ("start", "run", "step"):
        method, where = getattr(interceptor, name), f"{type(interceptor).__qualname__}.{name}"
        inner = inspect.unwrap(method)
        if inspect.iscoroutinefunction(inner) or inspect.isasyncgenfunction(inner):
            raise TypeError(f"{where} is async; use a plain `def`, which also serves async code")
        if inspect.isgeneratorfunction(method):
            raise TypeError(f"{where} is a generator; decorate it with @contextlib.contextmanager")
        try:
            inspect.signature(method).bind(None)
        except TypeError:
            raise TypeError(f"{where} must take one argument after `self`") from None
    return interceptor
