"""Raises an error in a step, and returns it as each kind of caller sees it."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass

import pytest

from fusee import Context, Query, QueryFailed, Signal, WorkflowFailed, workflow
from fusee.values.failure.encode import decode_failure, encode_failure
from tests.support.engines import engine_of
from tests.support.fakes.crash_device import CrashDevice

proceed: Signal[None] = Signal[None]("proceed")
raise_it: Query[None, None] = Query[None, None]("raise_it")


@dataclass
class Views:
    live: Exception
    replayed: Exception
    queried: BaseException
    """The cause of `QueryFailed`, after the encoding that carries it to another replica."""
    result: BaseException
    """The cause of `WorkflowFailed`, when the workflow raises the error again."""

    def __iter__(self):
        return iter((self.live, self.replayed, self.queried, self.result))


def round_trip(error: BaseException) -> Exception:
    """Record an error and read it back."""
    return decode_failure(encode_failure(error))


def raised_by(function: Callable[[], object]) -> Exception:
    """Return what a function raises."""
    try:
        function()
    except Exception as error:
        return error
    raise AssertionError("the function did not raise")


def views_of(step: Callable[[], object]) -> Views:
    """Run a step that raises, restart the engine, query the run and let it fail."""
    return asyncio.run(_views_of(step))


async def _views_of(step: Callable[[], object]) -> Views:
    caught: list[Exception] = []
    calls: list[None] = []
    has_caught = asyncio.Event()

    async def call() -> None:
        calls.append(None)
        step()

    async def report() -> None:
        has_caught.set()

    @workflow(name="catches")
    async def catches(ctx: Context) -> None:
        try:
            await ctx.step(call)
        except Exception as error:
            caught.append(error)

        @ctx.on_query(raise_it)
        def _() -> None:
            raise caught[-1]

        await ctx.step(report)
        await ctx.wait_for(proceed)
        raise caught[-1]

    device = CrashDevice()
    async with engine_of(device, [catches]) as engine:
        await engine.start(catches, "run")
        await has_caught.wait()
    async with engine_of(device, [catches]) as engine:
        run = engine.get(catches, "run")
        with pytest.raises(QueryFailed) as queried:
            await run.query(raise_it)
        await run.signal(proceed)
        with pytest.raises(WorkflowFailed) as failed:
            await run.result()

    assert len(calls) == 1
    assert caught[0] is not caught[-1]
    forwarded = round_trip(queried.value).__cause__
    assert forwarded is not None
    assert failed.value.__cause__ is not None
    return Views(caught[0], caught[-1], forwarded, failed.value.__cause__)
