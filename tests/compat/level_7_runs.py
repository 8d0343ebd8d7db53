"""Runs that use the additions of format level 7: how a fixture records them, and how they finish.

The writing commit runs `record_runs`, and today's code runs `check_runs_finish` on what it stored.
Like the fixture, the workflows never change.
"""

from __future__ import annotations

import asyncio
from datetime import datetime

import fusee
from fusee import Context, workflow
from fusee.record.kinds import Resumed
from tests.compat import workflows as app
from tests.compat.level_6_runs import LateError, at_rest, be_late, finish
from tests.support.waiting import until

workshop = fusee.Queue("workshop", concurrency=2)


@workflow(retention=app.KEPT)
async def fallback(ctx: Context) -> list[object]:
    try:
        await ctx.step(be_late)
    except fusee.StepFailed as error:
        await ctx.wait_for(app.go)
        return [isinstance(error, LateError), error.message]
    return []


@workflow(retention=app.KEPT, queue=workshop)
async def piece(ctx: Context) -> str:
    return await ctx.wait_for(app.go)


@workflow(retention=app.KEPT, queue=workshop)
async def assembly(ctx: Context) -> list[str]:
    await ctx.wait_for(app.go)
    return await asyncio.gather(*(ctx.child(piece, f"{ctx.info.id}-{n}") for n in (1, 2)))


@workflow(retention=app.KEPT)
async def echo(ctx: Context, text: str) -> str:
    return text


@workflow(retention=app.KEPT)
async def planner(ctx: Context) -> None:
    await (
        ctx.options(close_policy="abandon", delay="36500d").child(echo, "planned", "old").started()
    )


async def double(number: int) -> int:
    return 2 * number


async def notify() -> None:
    pass


async def count_notified() -> int:
    return 1


@workflow(retention=app.KEPT)
async def edited(ctx: Context) -> list[object]:
    ctx.now()
    doubled = await ctx.map(double, range(5), max_parallel=4)
    await ctx.step("notify", notify)
    await ctx.wait_for(app.go)
    return [doubled]


@workflow(name="edited", retention=app.KEPT)
async def edited_later(ctx: Context) -> list[object]:
    """The same workflow after a deploy with each harmless edit."""
    doubled = await ctx.map(double, range(5), max_parallel=2)
    ctx.now()
    notified = await ctx.step("notify", count_notified)
    await ctx.wait_for(app.go)
    return [doubled, notified]


MEASURED = (datetime(2026, 6, 1, 12), float("nan"), {1: float("-inf")})


async def measure() -> tuple[datetime, float, dict]:
    return MEASURED


@workflow(retention=app.KEPT)
async def measured(ctx: Context) -> str:
    values = await ctx.step(measure)
    await ctx.wait_for(app.go)
    return repr(values)


async def draft(text: str, first: int) -> str:
    return " ".join(map(str, range(first, first + 1_000)))


@workflow(retention=app.KEPT)
async def drafted(ctx: Context) -> str:
    """The second input is a delta from a result, and the third one from the second."""
    text = await ctx.step(draft, "", 0)
    await ctx.step(draft, text, 1_000)
    last = await ctx.step(draft, text, 2_000)
    await ctx.wait_for(app.go)
    return last[-4:]


WORKFLOWS = [fallback, piece, assembly, echo, planner, measured, drafted, edited]
LATER_WORKFLOWS = [*WORKFLOWS[:-1], edited_later]


async def record_runs(engine):
    await at_rest(await engine.start(fallback, "mixed-bases"))
    await engine.run(planner, "planner")
    await at_rest(await engine.start(edited, "edited"))
    await at_rest(await engine.start(measured, "measured"))
    await at_rest(await engine.start(drafted, "drafted"))

    await at_rest(await engine.start(fallback, "decided"))
    core = engine.runtime.core
    decision = Resumed(core.log.now_us(), 0, bytes(16), start="repeat")
    core.append(core.table.open_run("decided", 1), [decision])
    core.wake()

    for run in [await engine.start(assembly, name) for name in ("left", "right")]:
        await run.signal(app.go, "go")
    await until(engine.queues.list, lambda infos: infos_of(infos) == (4, 2), every_s=0.05)


def infos_of(infos):
    return next((one.running, one.waiting) for one in infos if one.name == workshop.name)


async def check_runs_finish(engine):
    assert await finish(engine.get(fallback, "mixed-bases")) == [True, "late then"]
    assert await finish(engine.get(measured, "measured")) == repr(MEASURED)
    assert await finish(engine.get(drafted, "drafted")) == "2999"

    deployed = engine.get(edited_later, "edited")
    assert await finish(deployed) == [[0, 2, 4, 6, 8], None]
    assert [one.build for one in (await deployed.describe()).builds] == ["fixture", "later"]

    decided = await engine.get(fallback, "decided").describe()
    assert [event.detail for event in decided.control_events] == ["start=repeat"]

    hurried = await engine.options(debounce="1ms").start(echo, "planned", "new")
    assert (await hurried.result(), hurried.ordinal) == ("new", 1)

    assert infos_of(await engine.queues.list()) == (4, 2)
    for name in ("left", "right"):
        for number in (1, 2):
            await engine.get(piece, f"{name}-{number}").signal(app.go, "done")


async def check_assemblies_finish(engine):
    """After `check_runs_finish`, these wait for the engine's periodic search for deadlocks."""
    for name in ("left", "right"):
        assert await engine.get(assembly, name).result() == ["done", "done"]
