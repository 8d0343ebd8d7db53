"""Wait until something has happened: `until` in async code, and `wait_until` in synchronous code.

Both call a *probe* again and again, and return its first value that `accept` takes. By default,
that is the first true value:

    await until(lambda: len(calls) == 2)
    info = await until(run.describe, lambda info: info.held)
    wait_until(socket_path.exists, process=server)

An exception of the probe ends the wait, unless it is of the class `retry_on`.

This module imports only the standard library, because programs on earlier releases use it too.
"""

from __future__ import annotations

import asyncio
import inspect
import time
from collections.abc import Awaitable, Callable
from subprocess import Popen
from typing import Any, cast

HANG_S = 240.0
"""A wait gives up before the time limit of its test, which could not say what it waited for."""
_SHOWN_CHARACTERS_MAX = 2000


async def until[T](
    probe: Callable[[], Awaitable[T] | T],
    accept: Callable[[T], object] = bool,
    *,
    every_s: float = 0,
    timeout_s: float = HANG_S,
    retry_on: type[Exception] | tuple[()] = (),
) -> T:
    """Let the event loop run until the probe, which may be async, gives an accepted value.

    By default the probe is called in each iteration of the loop. It then sees even a brief state,
    works while the loop's clock is stopped, and keeps a virtual clock from moving. Pass `every_s`
    if the probe is expensive, or if the wait is for a timer, a thread or another process.

    The timeout is in real time, so a test that moves the loop's clock does not reach it sooner.
    """
    deadline = time.monotonic() + timeout_s
    while True:
        try:
            last: Any = probe()
            if inspect.isawaitable(last):
                last = await last
            if accept(last):
                return cast("T", last)
        except retry_on as error:
            last = error
        if time.monotonic() >= deadline:
            raise _failure(f"{timeout_s:g} s have passed", probe, accept, last)
        await asyncio.sleep(every_s)


def wait_until[T](
    probe: Callable[[], T],
    accept: Callable[[T], object] = bool,
    *,
    every_s: float = 0.005,
    timeout_s: float = HANG_S,
    retry_on: type[Exception] | tuple[()] = (),
    process: Popen[Any] | None = None,
    details: Callable[[], object] = str,
) -> T:
    """Block the thread until the probe gives an accepted value.

    The wait fails at once if `process` ends first. The message of a failure ends with what
    `details` returns, such as the logs of that process.
    """
    deadline = time.monotonic() + timeout_s
    while True:
        # This comes before the probe, because a process may cause the event and then end.
        exit_code = process.poll() if process else None
        try:
            last: Any = probe()
            if accept(last):
                return cast("T", last)
        except retry_on as error:
            last = error
        if exit_code is not None:
            why = f"the process has ended with code {exit_code}"
            raise _failure(why, probe, accept, last, details())
        if time.monotonic() >= deadline:
            raise _failure(f"{timeout_s:g} s have passed", probe, accept, last, details())
        time.sleep(every_s)


def _failure(
    why: str,
    probe: Callable[..., object],
    accept: Callable[..., object],
    found: object,
    details: object = "",
) -> AssertionError:
    # Two lambdas on one line have the same source.
    parts = dict.fromkeys(_describe(one) for one in (probe, accept) if one is not bool)
    last = f"The last value was {repr(found)[:_SHOWN_CHARACTERS_MAX]}"
    lines = [f"Gave up because {why}. The wait was for:", *parts, last, str(details)]
    return AssertionError("\n".join(lines).rstrip())


def _describe(function: Callable[..., object]) -> str:
    """Return the source of a lambda, and the name of anything else."""
    name: str = getattr(function, "__qualname__", None) or repr(function)
    try:
        return inspect.getsource(function).strip() if name.endswith("<lambda>") else name
    except OSError:
        return name
