"""A value that loses data holds its run, or refuses its call. One that loses its class warns."""

import asyncio

import pytest

from fusee import Context, EncodeError, Engine, workflow
from tests.embed.replay.test_diagnostics import codes_in
from tests.support.aio import in_loop, until

HELD = "diagnostic:lossy-value"


class Cart(list):
    def __contains__(self, price):
        return abs(price) in list(self)


class Amounts(list):
    def total(self):
        return sum(self)


async def at_once():
    return Cart([990])


async def after_a_wait():
    await asyncio.sleep(0)
    return Cart([990])


def in_a_thread():
    return Cart([990])


async def echo(value):
    return value


@workflow
async def shop(ctx: Context, place):
    if place == "result":
        return Cart([990])
    if place == "input":
        return await ctx.step(echo, Cart([990]))
    return await ctx.step(globals()[place])


PLACES = ["result", "input", "at_once", "after_a_wait", "in_a_thread"]


@in_loop
async def test_only_the_loss_of_an_undeclared_class_is_no_error(caplog):
    @workflow
    async def adds(ctx: Context):
        return await ctx.step(echo, Amounts([990]))

    async with Engine.open(":memory:", workflows=[adds], blocked_after=None) as engine:
        assert await engine.run(adds, "a") == [990]

    assert codes_in(caplog) == ["lost-class"]


@in_loop
async def test_a_loss_warns_once_without_strict(caplog):
    async with Engine.open(
        ":memory:", workflows=[shop], strict=False, blocked_after=None
    ) as engine:
        results = [await engine.run(shop, place, place) for place in PLACES]

    assert results == [[990]] * len(PLACES)
    assert codes_in(caplog) == ["lossy-value"]


@pytest.mark.parametrize("place", PLACES)
@in_loop
async def test_the_error_holds_the_run_at_each_start_until_it_is_relaxed(tmp_path, place):
    for is_first in (True, False):
        async with Engine.open(tmp_path, workflows=[shop]) as engine:
            run = await engine.start(shop, "a", place) if is_first else engine.get(shop, "a")
            assert (await until(run.describe, lambda info: info.held, every_s=0.01)).held == HELD

    async with Engine.open(tmp_path, workflows=[shop], strict=False) as engine:
        assert await engine.get(shop, "a").result() == [990]


@in_loop
async def test_the_error_refuses_a_call():
    async with Engine.open(":memory:", workflows=[shop]) as engine:
        with pytest.raises(EncodeError, match=r"(?s)Cart is a plain list.*lossy-value is an error"):
            await engine.start(shop, "a", Cart([990]))

        assert await engine.count() == 0
