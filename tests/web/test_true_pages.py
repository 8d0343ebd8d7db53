"""Notices, counts, searches and the trail say what is true now."""

import asyncio
import html
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

import pytest

import fusee
from fusee import Context, Engine, workflow
from fusee.api.requests import NewestRequest
from fusee.cli.target.caller import Target
from fusee.cli.target.group import GroupTarget
from fusee.cli.ui.target import CommandTarget
from tests.support.aio import in_loop, until
from tests.support.groups.clusters import replicas
from tests.support.waiting import wait_until
from tests.web.test_overview import browser_of
from tests.web.test_run_page import text_of

broken = set()


def pack(name: str) -> dict[str, str]:
    if name in broken:
        raise ValueError("the parcel is broken")
    return {"parcel": name}


@workflow
async def parcel(ctx: Context) -> dict[str, str]:
    return await ctx.options(retry=None).step(pack, ctx.info.id)


@workflow
async def order(ctx: Context, count: int) -> None:
    await asyncio.gather(*(ctx.child(parcel, f"{ctx.info.id}-{n}") for n in range(count)))


@workflow
async def lenient_order(ctx: Context, count: int) -> None:
    children = [ctx.child(parcel, f"{ctx.info.id}-{n}") for n in range(count)]
    await asyncio.gather(*children, return_exceptions=True)


@workflow
async def waits(ctx: Context) -> None:
    await ctx.wait_for("go")


@pytest.fixture(scope="module")
def served():
    with Engine.open(":memory:", workflows=[parcel, order, lenient_order, waits]) as engine:
        yield engine.sync, browser_of(engine)


def test_the_notice_of_an_action_goes_when_it_is_no_longer_true(served):
    engine, browser = served
    run = engine.start(waits, "paused")
    engine.schedules.put("paused", fusee.Cron("30 2 29 2 *", "UTC"), parcel)

    def notices():
        texts = {"run": "The run is {}d.", "schedule": "The {} is recorded."}
        return [
            done
            for page, text in texts.items()
            for done in ("pause", "resume")
            if text.format(done) in browser.text(page, id="paused", name="paused", done=done)
        ]

    run.pause()
    engine.schedules.pause("paused")
    assert notices() == ["pause", "pause"]
    run.resume()
    engine.schedules.resume("paused")
    assert notices() == ["resume", "resume"]


@pytest.mark.parametrize("retried", ["child", "both"])
def test_a_retried_child_counts_once(served, retried):
    engine, browser = served
    broken.add(f"{retried}-0")
    with suppress(fusee.WorkflowFailed):
        engine.run(order, retried, 1)
    broken.clear()

    engine.get(parcel, f"{retried}-0").retry().result()
    if retried == "both":
        engine.get(order, retried).retry().result()

    children = text_of(browser.text("run", id=retried), "children")
    assert "Children 1 completed · 1 in all" in children
    assert (children.count(f"{retried}-0"), "Failed" in children) == (1, False)


def test_a_table_of_some_children_says_so_and_begins_with_the_failed_ones(served):
    engine, browser = served
    broken.update(("big-3", "big-58"))
    engine.run(lenient_order, "big", 60)

    for first in (1, "last"):
        children = text_of(browser.text("run", id="big", **{"from": first}), "children")

        names = [word for word in children.split() if word.startswith("big-")]
        assert ({*names[:2]}, len(names)) == ({"big-3", "big-58"}, 50)
        assert "shows 50 of 60 children" in children


def test_a_table_of_the_newest_requests_says_so(served):
    engine, browser = served
    run = engine.start(waits, "often")
    engine.schedules.put("often", fusee.Cron("30 2 29 2 *", "UTC"), parcel)
    for _ in range(11):
        run.pause()
        run.resume()
        engine.schedules.pause("often")
        engine.schedules.resume("often")

    assert "Only the newest 20" in browser.text("run", id="often")
    assert "Only the newest 20" in browser.text("schedule", name="often")


@pytest.mark.parametrize(
    ("search", "reading"),
    [
        ({"q": "failed orders"}, "the beginning of an ID, and as a part of an error."),
        ({"q": "workflow = 'none'"}, "a query."),
        ({"q": "sought", "state": "failed"}, "the beginning of an ID, but the filters"),
    ],
)
def test_a_search_without_results_says_how_the_text_was_read(served, search, reading):
    engine, browser = served
    if "state" in search:
        engine.run(parcel, "sought")

    page = html.unescape(browser.text(**search))

    assert f"Your text was read as {reading}" in page
    assert "workflow = 'checkout' AND status = 'failed'" in page


def test_the_trail_names_the_runs_of_a_schedule_and_their_memo_is_text(served):
    engine, browser = served
    engine.schedules.put("daily", fusee.Cron("0 0 * * *", "UTC"), parcel)
    engine.get(parcel, engine.schedules.trigger("daily")).result()
    wait_until(lambda: not engine.schedules.describe("daily").running)
    second = engine.schedules.trigger("daily")
    days = (datetime(2025, 3, day, tzinfo=UTC) for day in (1, 3))
    engine.schedules.backfill("daily", *days)

    changes = text_of(browser.text("schedule", name="daily"), "changes")

    assert "backfill 2025-03-01T00:00:00Z to 2025-03-03T00:00:00Z, 3 runs" in changes
    assert (changes.count("trigger"), changes.count("trigger daily@manual-")) == (2, 2)
    assert '{"parcel":"daily@manual-1"}' in html.unescape(browser.text("run", id=second))


@in_loop
async def test_the_ui_of_one_seed_goes_on_through_the_other_replicas(tmp_path):
    async with replicas(tmp_path, parcel) as group:
        await group.engines[await group.primary()].run(parcel, "p")
        seed = GroupTarget((group.addresses["a"],), None)
        target = CommandTarget(Target(Path(), 300, seed), decrypts=False)
        try:
            await until(lambda: len(target.group().seeds) == 3, every_s=0.01)
            await group.close("a")

            assert await target.call(NewestRequest("p")) == 1
        finally:
            target.close()
