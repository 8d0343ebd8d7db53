"""Replace functions and methods of asyncio within runs, and leave them unchanged elsewhere.

An event loop cannot control what `as_completed` or `shield` do between their calls to it, so the
function itself must choose the implementation. Users import these functions by name (`from asyncio
import shield`), so this module replaces the function's code object instead of the module's
attribute.
"""

import asyncio
import asyncio.tasks
from asyncio import _get_running_loop  # pyright: ignore[reportPrivateUsage]
from collections.abc import Awaitable, Callable
from functools import wraps
from types import FunctionType
from typing import Any

from fusee.loop.workflow_loop import WorkflowLoop


def copy_function(function: Any) -> Callable[..., Any]:
    """Return a copy of a function, which keeps its code when the original is replaced."""
    copy = FunctionType(
        function.__code__, function.__globals__, None, function.__defaults__, function.__closure__
    )
    copy.__kwdefaults__ = function.__kwdefaults__
    return copy


def replace_function(name: str, entry: Callable[..., Any], in_runs: Callable[..., Any]) -> None:
    """Make `asyncio.tasks.<name>` call `in_runs` within runs. Later calls do nothing.

    `entry` has the parameters of the original function and runs with the globals of
    `asyncio.tasks`. It must call `_fusee_<name>()`, which returns the implementation to use, and
    pass its arguments to that implementation.
    """
    choice = f"_fusee_{name}"
    if hasattr(asyncio.tasks, choice):
        return
    function: Any = getattr(asyncio.tasks, name)
    plain = copy_function(function)

    def choose() -> Callable[..., Any]:
        return in_runs if isinstance(_get_running_loop(), WorkflowLoop) else plain

    setattr(asyncio.tasks, choice, choose)
    code: Any = entry.__code__
    function.__code__ = code.replace(co_name=name, co_qualname=name)


def replace_method(cls: type, name: str, in_runs: Callable[..., Awaitable[Any]]) -> None:
    """Make an async method call `in_runs(loop, self, ...)` within runs."""
    plain = getattr(cls, name)

    @wraps(plain)
    async def method(*args: Any) -> Any:
        loop = _get_running_loop()
        call = in_runs(loop, *args) if isinstance(loop, WorkflowLoop) else plain(*args)
        del args  # An exception among them would form a cycle with this frame.
        return await call

    setattr(cls, name, method)
