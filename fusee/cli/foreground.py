"""Keep an engine open in the foreground until the process is asked to stop.

A process that a step forks gets Python's default signal handlers.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager, nullcontext

import click

from fusee.base.errors import EngineError
from fusee.cli.stop_requests import StopRequests
lazy from fusee.embed.engine import Engine
lazy from fusee.server import Server


async def run_until_stopped(
    engine: Engine | Server,
    on_open: Callable[[asyncio.Event], Awaitable[None]],
    stop_fd: int | None = None,
    beside: AbstractAsyncContextManager[None] | None = None,
) -> bool:
    """Run until SIGINT or SIGTERM. Return whether a second signal interrupted the shutdown.

    `on_open` is awaited once the engine is open. Its argument is an event that the first stop
    request sets. `beside` is entered before that, and left before the engine closes.
    """
    asked = asyncio.Event()
    closing: asyncio.Task[None] | None = None

    def stop(requests: int) -> None:
        if closing is not None and requests > 1:
            closing.cancel()
        asked.set()

    StopRequests(stop, stop_fd)
    async with engine:
        async with beside or nullcontext():
            await on_open(asked)
            await asked.wait()
        if running := _count_running_steps(engine):
            text = (
                f"stopping: {running} step functions still run; press Ctrl-C again to interrupt"
                " them"
            )
            click.echo(text, err=True)
        closing = asyncio.create_task(engine.close())
        try:
            await closing
        except asyncio.CancelledError:
            return True
    return False


def _count_running_steps(engine: Engine | Server) -> int:
    try:
        return len(engine.runtime.runner.running)
    except EngineError:
        return 0  # The replica is still waiting for `fusee cluster init`.
