"""A `BaseException` from user code does not stop other runs (UC-1)."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass

import pytest

from fusee import Context, Query, QueryFailed, Retry, Signal, WorkflowFailed, step, workflow
from fusee.values.codec.payload import codec_for
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened

RAISED = {"cancelled": asyncio.CancelledError, "exit": SystemExit, "ctrl-c": KeyboardInterrupt}
KINDS = pytest.mark.parametrize("kind", ["cancelled", "exit"])


@dataclass
class Touchy:
    kind: str

    def __post_init__(self) -> None:
        if self.kind in RAISED:
            raise RAISED[self.kind]


touchy: Signal[Touchy] = Signal[Touchy]("touchy")
state: Query[None, str] = Query[None, str]("state")


@workflow
async def listens(ctx: Context) -> str:
    op = ctx.wait_for(Signal[str]("approval"))
    op.cancel()
    ctx.on_query(state)(op.result)
    return (await ctx.wait_for(touchy)).kind


@in_loop
async def test_a_query_that_looks_at_a_cancelled_operation_fails_alone() -> None:
    async with opened(listens) as world:
        run = await world.engine.start(listens, "w")
        with pytest.raises(QueryFailed, match="CancelledError"):
            await run.query(state)
        await run.signal(touchy, Touchy("fine"))
        assert await run.result() == "fine"


@KINDS
@in_loop
async def test_a_signal_does_not_fit_whatever_its_class_raises(kind: str) -> None:
    async with opened(listens, strict=False) as world:
        run = await world.engine.start(listens, "w")
        await run.signal("touchy", {"kind": kind})
        await run.signal(touchy, Touchy("fine"))
        assert await run.result() == "fine"


@KINDS
@in_loop
async def test_a_step_fails_whatever_is_raised_about_its_retry(kind: str) -> None:
    @step(retry=Retry(2, when=lambda _: bool(Touchy(kind))))
    async def breaks() -> None:
        raise OSError("down")

    @workflow
    async def calls(ctx: Context) -> None:
        await ctx.step(breaks)

    async with opened(calls) as world:
        with pytest.raises(WorkflowFailed, match=RAISED[kind].__name__):
            await world.engine.run(calls, "w")


@KINDS
@in_loop
async def test_a_line_that_cannot_be_formatted_does_not_fail_its_run(kind: str) -> None:
    class Mute:
        def __str__(self) -> str:
            raise RAISED[kind]

    @workflow
    async def logs(ctx: Context) -> str:
        ctx.log.error("%s", Mute())
        return "done"

    async with opened(logs) as world:
        assert await world.engine.run(logs, "w") == "done"


@in_loop
async def test_an_error_that_nobody_awaits_is_told_though_it_cannot_be_formatted(
    caplog: pytest.LogCaptureFixture,
) -> None:
    class Answer(Exception):
        def __getattr__(self, name: str) -> int:
            return {"status": 503}[name]

    async def asks() -> None:
        raise Answer("busy")

    @workflow
    async def forgets(ctx: Context) -> str:
        asyncio.get_running_loop().create_task(asks())
        await ctx.sleep(0)
        return "done"

    async with opened(forgets, strict=False) as world:
        assert await world.engine.run(forgets, "w") == "done"
    assert "Answer" in caplog.text


def test_ctrl_c_in_the_class_of_a_payload_passes() -> None:
    with pytest.raises(KeyboardInterrupt):
        codec_for(Touchy, where="it").decode(b'{"kind":"ctrl-c"}')
