"""`sys.exit()` ends only its run or its attempt; a signal whose handler exits ends the engine."""

from __future__ import annotations

import asyncio
import signal
import sys
from typing import Any

import pytest

from fusee import Context, QueryFailed, StepFailed, WorkflowFailed, workflow
from fusee.record.kinds import Closed
from tests.support.aio import in_loop
from tests.support.memory_worlds import Log, opened


async def work() -> str:
    return "done"


@workflow
async def exits(ctx: Context) -> None:
    ctx.on_query("exit")(sys.exit)
    await ctx.step(work)
    sys.exit(3)


@in_loop
async def test_a_run_whose_code_exits_fails_and_the_engine_goes_on() -> None:
    async with opened(exits) as world:
        for workflow_id in ("a", "b"):
            run = await world.engine.start(exits, workflow_id)
            with pytest.raises(QueryFailed, match="SystemExit"):
                await run.query("exit")
            with pytest.raises(WorkflowFailed) as failed:
                await run.result()
            cause = failed.value.__cause__
            assert isinstance(cause, StepFailed)
            assert (cause.type, str(cause)) == ("builtins:SystemExit", "3")


def exits_in_a_thread() -> None:
    sys.exit(2)


async def exits_at_once() -> None:
    sys.exit(2)


async def exits_later() -> None:
    await asyncio.sleep(0)
    sys.exit(2)


@pytest.mark.parametrize("tool", [exits_in_a_thread, exits_at_once, exits_later])
@in_loop
async def test_a_step_that_exits_fails_its_attempt_and_the_engine_goes_on(tool: Any) -> None:
    @workflow
    async def maintenance(ctx: Context) -> tuple[str, str]:
        with pytest.raises(StepFailed) as failed:
            await ctx.step(tool)
        return failed.value.type, await ctx.step(work)

    async with opened(maintenance) as world:
        assert await world.engine.run(maintenance, "w") == ("builtins:SystemExit", "done")


@workflow
async def is_interrupted(ctx: Context) -> str:
    await ctx.step(work)
    if sys_exits:
        signal.raise_signal(signal.SIGTERM)
    return await ctx.step(work)


sys_exits = False


def test_a_signal_whose_handler_exits_leaves_the_run_as_it_was() -> None:
    global sys_exits
    log: Log = []

    async def stopped() -> None:
        async with opened(is_interrupted) as world:
            log_of_world = world.log
            try:
                await world.engine.run(is_interrupted, "w")
            finally:
                log.extend(log_of_world)

    before = signal.signal(signal.SIGTERM, lambda signum, frame: sys.exit(3))
    sys_exits = True
    try:
        with pytest.raises(SystemExit):
            asyncio.run(stopped())
    finally:
        sys_exits = False
        signal.signal(signal.SIGTERM, before)

    @in_loop
    async def goes_on() -> None:
        async with opened(is_interrupted, log=log) as world:
            assert not world.records(Closed)
            assert await world.engine.get(is_interrupted, "w").result() == "done"

    goes_on()
