"""Chains of abandoned children, and the headers and repeats of schedules, across fleets."""

import os
from datetime import UTC, datetime

import pytest

from fusee import ChildLimitExceeded, Context, Every, SearchKey, workflow
from tests.server.scripted import with_manual_time
from tests.support.waiting import until
from tests.worker.deployment import deployed, in_time
from tests.worker.test_fleets import join

KEYS = pytest.mark.parametrize("keys", [(), [os.urandom(32)]], ids=["plain", "encrypted"])
LAST = 80
region = SearchKey[str]("Region")
ends = []


@pytest.fixture(autouse=True)
def _no_ends():
    ends.clear()


async def note(end: str) -> None:
    ends.append(end)


async def hand_over(ctx, successor, number):
    if number == LAST:
        return await ctx.step(note, "end")
    try:
        abandoning = ctx.options(close_policy="abandon")
        await abandoning.child(successor, f"t-{number + 1}", number + 1).started()
    except ChildLimitExceeded:
        await ctx.step(note, f"refused in {number}")


@workflow
async def ping(ctx: Context, number: int) -> None:
    await hand_over(ctx, pong, number)


@workflow
async def pong(ctx: Context, number: int) -> None:
    await hand_over(ctx, ping, number)


@pytest.mark.parametrize("settings", [{}, {"keys": [os.urandom(32)]}], ids=["plain", "encrypted"])
@with_manual_time
async def test_a_chain_alternates_between_two_fleets(tmp_path, settings):
    async with deployed(tmp_path) as site:
        first = await join(site, "ping", ping, **settings)
        await join(site, "pong", pong, **settings)

        await first.start(ping, "t-1", 1)
        await in_time(until(lambda: ends))

        assert ends == ["end"]


@workflow
async def export(ctx: Context) -> None:
    await ctx.step(note, f"{ctx.info.id} {ctx.headers['tenant']} {ctx.get_search(region)}")


@KEYS
@with_manual_time
async def test_a_client_gives_a_schedule_headers_and_repeats_a_period(tmp_path, keys):
    day = datetime(2024, 5, 1, tzinfo=UTC)
    async with deployed(tmp_path) as site:
        await join(site, "ping", ping, keys=keys)
        await join(site, "export", export, keys=keys)
        schedules = (await site.join(keys=keys)).schedules
        options = {"headers": {"tenant": "acme"}, "search": [region.set("eu")], "paused": True}

        await in_time(schedules.options(**options).put("s", Every("1d"), export))
        for repeat in (False, True):
            assert await in_time(schedules.backfill("s", day, day, repeat=repeat)) == 1
        await in_time(until(lambda: len(ends) == 2))

        assert ends == [f"s@2024-05-01T00:00:00Z{suffix} acme eu" for suffix in ("", "-repeat-1")]
