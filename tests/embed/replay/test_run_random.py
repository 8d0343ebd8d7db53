"""`ctx.rng` gives the same numbers on every replay, and only its run can use it."""

from __future__ import annotations

import copy
from random import Random
from typing import Any

import pytest

from fusee import CodeError, Context, Engine, workflow
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened
from tests.support.prefixes import crash_at_every_point


async def echo(value: int) -> int:
    return value


@workflow
async def rolls(ctx: Context) -> list[Any]:
    rolled: list[Any] = []
    for _ in range(3):
        rolled.append(await ctx.step(echo, ctx.rng.randint(1, 1_000_000)))
        rolled.append(ctx.rng.random())
    return [*rolled, ctx.rng.sample(range(100), 5), ctx.rng.gauss(0, 1)]


@in_loop
async def test_what_a_run_draws_is_the_same_after_any_crash() -> None:
    async def drive(engine: Engine) -> Any:
        return await (await engine.options(request_id="r").start(rolls, "w")).result()

    story = await crash_at_every_point([rolls], drive, same=False)

    assert story.results[-1] == story.result


@workflow
async def lends(ctx: Context) -> int:
    rng: Random = ctx.rng

    async def in_the_loop() -> int:
        return rng.randint(1, 6)

    def in_a_thread() -> int:
        return rng.choice([1, 2, 3])

    for step in (in_the_loop, in_a_thread):
        with pytest.raises(CodeError, match=r"ctx\.rng outside of workflow code"):
            await ctx.step(step)
    return rng.randint(1, 6)


@in_loop
async def test_a_step_function_that_draws_from_it_is_refused() -> None:
    async with opened(lends) as world:
        assert 1 <= await world.engine.run(lends, "w") <= 6


@workflow
async def looks_ahead(ctx: Context) -> tuple[list[float], list[float]]:
    ahead = copy.deepcopy({"rng": ctx.rng})["rng"]
    return [ahead.random(), ahead.random()], [ctx.rng.random(), ctx.rng.random()]


@in_loop
async def test_a_copy_of_it_draws_the_same_and_takes_nothing_from_the_run() -> None:
    async with opened(looks_ahead) as world:
        ahead, drawn = await world.engine.run(looks_ahead, "w")
    assert ahead == drawn
