"""Ending ten times as many operations takes at most twelve times as much work."""

import asyncio
import sys
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

import fusee
from fusee import Context, Limit, workflow
from tests.support.virtual_time import run_in_virtual_time

PACKAGE = str(Path(fusee.__file__).parent)
HOUR_S = 3600
ENDS = ValueError, fusee.WorkflowFailed, fusee.WorkflowCancelled, fusee.WorkflowTerminated
LIMIT = Limit("api", 2)


async def hangs() -> None:
    await asyncio.sleep(HOUR_S)


async def returns() -> None:
    pass


@workflow
async def sleeps(ctx: Context) -> None:
    await ctx.sleep(HOUR_S)


async def cleans_up(ctx: Context) -> None:
    try:
        await ctx.sleep(HOUR_S)
    finally:
        await ctx.step(returns)


OPERATIONS = {
    "step": lambda ctx, n: ctx.step(hangs),
    "finished step": lambda ctx, n: ctx.step(returns),
    "limited step": lambda ctx, n: ctx.options(limit=LIMIT).step(hangs),
    "pooled step": lambda ctx, n: ctx.options(pool="gpu").step(hangs),
    "child": lambda ctx, n: ctx.child(sleeps, f"child-{n}"),
    "timer": lambda ctx, n: ctx.sleep(HOUR_S),
    "wait": lambda ctx, n: ctx.wait_for("go"),
    "cleanup": lambda ctx, n: cleans_up(ctx),
}


@workflow
async def fans_out(ctx: Context, kind: str, count: int, end: str) -> None:
    operations = [asyncio.ensure_future(OPERATIONS[kind](ctx, n)) for n in range(count)]
    if end in ("fail", "race"):
        await asyncio.wait([*operations, ctx.sleep(1)], return_when=asyncio.FIRST_COMPLETED)
        if end == "fail":
            raise ValueError
        for operation in reversed(operations):
            operation.cancel()
    else:
        await asyncio.gather(*operations)


@contextmanager
def counted_work():
    """Count Fusee's calls and the rounds of its loops, since a scan may make no call."""
    monitoring, work = sys.monitoring, [0]
    tool = next(tool for tool in range(6) if monitoring.get_tool(tool) is None)
    events = monitoring.events.PY_START, monitoring.events.JUMP

    def note(code, *_):
        work[0] += code.co_filename.startswith(PACKAGE)

    monitoring.use_tool_id(tool, "work")
    for event in events:
        monitoring.register_callback(tool, event, note)
    monitoring.set_events(tool, sum(events))
    try:
        yield work
    finally:
        monitoring.free_tool_id(tool)


def work_of(path, kind, count, end):
    async def measure(engine):
        with counted_work() as work:
            run = await engine.start(fans_out, "run", kind, count, end)
            await asyncio.sleep(0.5)
            if end == "signal":
                await asyncio.gather(*(run.signal("go") for _ in range(count)))
            elif end in ("cancel", "terminate"):
                await getattr(run, end)()
            with suppress(*ENDS):
                await run.result()
        return work[0]

    return run_in_virtual_time(measure, path / str(count), fans_out, sleeps)


@pytest.mark.parametrize(
    ("kind", "end"),
    [
        *((kind, "cancel") for kind in OPERATIONS if kind != "finished step"),
        *((kind, end) for kind in ("step", "finished step") for end in ("fail", "race")),
        ("step", "terminate"),
        ("wait", "signal"),
    ],
)
def test_the_work_grows_with_the_operations(tmp_path, kind, end):
    few, many = (work_of(tmp_path, kind, count, end) for count in (50, 500))

    assert many <= 12 * few
