"""The `@workflow` decorator, which defines a function that the engine can run and replay."""

import inspect
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Iterator
from datetime import timedelta
from functools import cached_property
from math import ceil
from typing import (
    Any,
    Concatenate,
    Generic,
    Literal,
    ParamSpec,
    Protocol,
    TypeVar,
    cast,
    overload,
)

import msgspec

from fusee.base.durations import seconds
from fusee.base.errors import EncodeError
from fusee.base.names import check_name
from fusee.engine.program import HoldReason, detailed
from fusee.record.kinds import RETENTION_S
from fusee.sdk.context import Context
from fusee.values.codec.signature import CallSignature
from fusee.values.main_module import workflow_modules
lazy from fusee.sdk.queues import Queue

P = ParamSpec("P")
R_co = TypeVar("R_co", covariant=True)

Retention = str | timedelta | float | None
RETENTION_S_MIN = 60
"""The shortest retention. A replica retries a start for half a minute, and only a run that is kept
can answer that retry (ID-2)."""
type WorkflowFunction[**P, R] = Callable[Concatenate[Context, P], Coroutine[Any, Any, R]]


class Workflow(Generic[P, R_co]):
    """A workflow definition, made by `@workflow`. Pass it to `Engine.open` and to `start`."""

    _is_fusee_workflow = True  # For the modules that this one imports, instead of `isinstance`.

    def __init__(
        self,
        fn: WorkflowFunction[P, R_co],
        name: str | None,
        version: str,
        hold_on: tuple[type[BaseException], ...] = (),
        retention: Retention = RETENTION_S,
        queue: Queue | None = None,
    ) -> None:
        if not inspect.iscoroutinefunction(fn):
            raise TypeError(f"a workflow is an `async def`, {fn!r} is not")
        if "<locals>" not in fn.__qualname__ and fn.__qualname__ != fn.__name__:
            raise TypeError(f"{fn.__qualname__}: a workflow is a function, not a method")
        self.fn = fn
        self.name = check_name(fn.__name__ if name is None else name, what="workflow name")
        self.version = check_name(version, what="workflow version")
        self.hold_on = _check_hold_on(hold_on)
        self.retention_s = _retention_s(retention)
        self.queue = None if queue is None else _check_queue(queue)
        try:
            _ = self.signature
        except EncodeError as error:
            # A class may be defined below the function. `Engine.open` tries again.
            if not _is_undefined_name(error):
                raise
        self.__name__ = fn.__name__
        self.__doc__ = fn.__doc__
        self.__module__ = fn.__module__
        self.__wrapped__ = fn
        workflow_modules.add(str(fn.__module__))  # Code from `exec` may have None.

    @cached_property
    def signature(self) -> CallSignature:
        """The codec of the arguments and the result. Raises `EncodeError` for a bad annotation."""
        return CallSignature(self.fn, skip_first=True)

    def __call__(self, ctx: Context, *args: P.args, **kwargs: P.kwargs) -> Awaitable[R_co]:
        """Call the function directly, as a part of the calling workflow's run."""
        return self.fn(ctx, *args, **kwargs)

    def is_replaced_by(self, other: Workflow[Any, Any]) -> bool:
        """Return whether `other` redefines this function, as when a notebook cell runs again."""
        old, new = self.fn, other.fn
        if old is new or self.version != other.version:
            return False
        names = ("__module__", "__qualname__")
        is_same = all(getattr(old, name) == getattr(new, name) for name in names)
        return is_same and getattr(old, "__code__", None) != getattr(new, "__code__", None)

    def hold_reason(self, error: BaseException) -> HoldReason | Literal[""]:
        """Return the hold reason for an uncaught error, or "" if the error fails the run."""
        cause = _first_of(error, self.hold_on)
        return detailed("hold_on", type(cause).__name__) if cause is not None else ""

    def __repr__(self) -> str:
        return f"<workflow {self.name}@{self.version}>"


class _ListOfObjects(Protocol):
    """A `list[object]`, which is what mypy infers for workflows of different signatures.

    With `list[object]` itself as a parameter's type, pyright would accept any list literal.
    """

    def __iter__(self) -> Iterator[Any]: ...
    def append[R](self, item: R, /) -> None: ...  # pyright: ignore[reportInvalidTypeVarUse]


Workflows = Iterable[Workflow[Any, Any]] | _ListOfObjects
"""The type of a parameter that takes workflows."""


def _is_undefined_name(error: BaseException | None) -> bool:
    """Return whether a `NameError` led to an error."""
    while error is not None and not isinstance(error, NameError):
        error = error.__cause__ or error.__context__
    return error is not None


def _retention_s(retention: Retention) -> int:
    """Return the retention in whole seconds, at least a minute. 0 means forever."""
    return 0 if retention is None else max(RETENTION_S_MIN, ceil(seconds(retention)))


def _check_hold_on(classes: tuple[type[BaseException], ...]) -> tuple[type[BaseException], ...]:
    given: Any = classes
    items = cast("tuple[Any, ...]", given) if isinstance(given, tuple) else (None,)
    if not all(isinstance(item, type) and issubclass(item, BaseException) for item in items):
        raise TypeError(f"hold_on={given!r}: a tuple of exception classes")
    return classes


def name_bare_argument(workflow: Workflow[Any, Any], data: bytes) -> bytes:
    """Return JSON that is no object as the first argument of a workflow, and an object as it is."""
    parameters = list(inspect.signature(workflow.fn).parameters)[1:]
    if data and parameters and not data.lstrip().startswith(b"{"):
        return msgspec.json.encode({parameters[0]: msgspec.Raw(data)})
    return data


def _check_queue(queue: object) -> Queue:
    if not isinstance(queue, Queue):
        raise TypeError(f"queue={queue!r}: give a fusee.Queue, which defines the bounds")
    if queue.options.key:
        raise ValueError(f"queue {queue.name!r} has a key; give the key in the options of a start")
    return queue


def _first_of(
    error: BaseException, classes: tuple[type[BaseException], ...]
) -> BaseException | None:
    """Return the error if it is of one of the classes, or the first such error in a group."""
    left = [error]  # Groups may be nested more deeply than Python can recurse.
    while left:
        if isinstance(error := left.pop(), classes):
            return error
        if isinstance(error, BaseExceptionGroup):
            left += reversed(cast("Any", error).exceptions)
    return None


@overload
def workflow[**P, R](fn: WorkflowFunction[P, R], /) -> Workflow[P, R]: ...
@overload
def workflow[**P, R](
    *,
    name: str | None = None,
    version: str = "1",
    hold_on: tuple[type[BaseException], ...] = (),
    retention: Retention = RETENTION_S,
    queue: Queue | None = None,
) -> Callable[[WorkflowFunction[P, R]], Workflow[P, R]]: ...
def workflow[**P, R](
    fn: WorkflowFunction[P, R] | None = None,
    /,
    *,
    name: str | None = None,
    version: str = "1",
    hold_on: tuple[type[BaseException], ...] = (),
    retention: Retention = RETENTION_S,
    queue: Queue | None = None,
) -> Workflow[P, R] | Callable[[WorkflowFunction[P, R]], Workflow[P, R]]:
    """Define a workflow from an `async def f(ctx, ...)`.

    Args:
        fn: The function, when the decorator is used without parentheses.
        name: The workflow's name in the journal. The default is the function's name.
        version: The version of the code. A run stays on the version that it started with. If that
            version is not registered, the run is held instead of running other code.
        hold_on: Exception classes that hold the run instead of failing it when they are not caught.
            Use this for bugs that you want to fix in place: the run resumes when an engine opens
            with the corrected code.
        retention: How long a finished run is kept, with its result and journal. Afterwards its ID
            is free for a new run. The default is 7 days, and the minimum is one minute. None keeps
            it forever.
        queue: The queue in which its runs wait, unless their start names another.

    Returns:
        The `Workflow`, or a decorator that makes one.

    Raises:
        TypeError: If the function is not an `async def` or is a method, or if `hold_on` is not a
            tuple of exception classes.
        EncodeError: If the type of a parameter or of the result cannot be stored.
    """

    def define(target: WorkflowFunction[P, R]) -> Workflow[P, R]:
        return Workflow(target, name, version, hold_on, retention, queue)

    return define if fn is None else define(fn)
