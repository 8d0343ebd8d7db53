"""Runs that use the additions of format level 5: how a fixture records them, and how they finish.

The writing commit runs `record_runs`, and today's code runs `check_runs_finish` on what it stored.
Like the fixture, the workflows never change.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from functools import partial

import pytest

import fusee
from fusee import Context, Cron, RateLimit, Signal, workflow
from fusee.api.requests import NamespaceRequest
from fusee.record.kinds import Hung
from tests.compat import workflows as app
from tests.compat.level_4_runs import when
from tests.support.waiting import until

ONCE = RateLimit("once", 1, per="3650d")
add = Signal[int]("add")


@workflow
async def obeys(ctx: Context) -> str:
    word = await ctx.wait_for(app.go)
    if word == "fail":
        raise ValueError(word)
    return word


@workflow
async def tolerant(ctx: Context) -> str:
    """Outlives its child, which is then reset."""
    with suppress(fusee.WorkflowFailed):
        await ctx.child(obeys, "reopened")
    return await ctx.wait_for(app.go)


@workflow
async def late_parent(ctx: Context) -> str:
    """Begins at level 3, and starts its child at level 5."""
    await ctx.wait_for(app.go)
    return await ctx.child(obeys, "late-child")


@workflow
async def lingers(ctx: Context) -> str:
    """Returns while its update handler still waits."""

    @ctx.on_update("ask")
    async def ask() -> str:
        return await ctx.wait_for(app.go)

    await ctx.condition(lambda: ctx.running_updates > 0)
    return await ctx.step(when)


@workflow
async def cart(ctx: Context) -> list[int]:
    numbers: list[int] = []

    @ctx.on_signal(add)
    def add_number(number: int) -> None:
        numbers.append(number)

    numbers.append(0)
    await ctx.wait_for(app.go)
    return numbers


@workflow
async def undecided(ctx: Context) -> str:
    """Is parked while it waits for a condition."""
    words: list[str] = []
    ctx.on_signal(app.go)(words.append)
    await ctx.condition(lambda: words)
    return words[0]


@workflow
async def chain(ctx: Context, words: list[str]) -> list[str]:
    word = await ctx.wait_for(app.go)
    return words if word == "end" else ctx.continue_as_new([*words, word])


@workflow
async def background(ctx: Context) -> None:
    """Is cancelled, and stays open for the cleanup of a task that it never awaits."""

    async def watch() -> None:
        try:
            await ctx.wait_for("never")
        finally:
            ctx.set_status_text(await ctx.step(when))
            await ctx.wait_for(app.go)

    task = asyncio.create_task(watch())
    await ctx.wait_for("never either")
    await task


@fusee.step(read_only=True, retry=fusee.Retry(None, initial="3650d", max="3650d"))
async def look_up() -> None:
    raise ConnectionError("503")


@workflow
async def impatient(ctx: Context) -> str:
    """Cancels a read-only step between two attempts."""
    looking = ctx.step(look_up)
    await ctx.wait_for(add)
    looking.cancel()
    return await ctx.wait_for(app.go)


@fusee.step(limit=ONCE)
async def rare() -> None:
    """May run once in ten years."""


@workflow
async def rationed(ctx: Context) -> None:
    await ctx.step(rare)


@workflow
async def report(ctx: Context) -> str:
    await ctx.wait_for(app.go)
    return ctx.schedule.local_time.isoformat()


@workflow
async def headed(ctx: Context) -> str:
    await ctx.wait_for(app.go)
    return ctx.headers["tenant"]


@workflow
async def sharer(ctx: Context) -> str:
    """Awaits a debounced child."""
    return await ctx.options(debounce=0.001).child(obeys, "shared")


@fusee.step(retry=fusee.Retry(2, initial="3650d", max="3650d"))
async def narrate() -> None:
    await fusee.Stream[str]("story").write("once")
    if fusee.current_step().key == "narrator/1/1":
        raise ConnectionError("503")


@workflow
async def narrator(ctx: Context) -> str:
    """Has items of a step that waits for its retry, and of the last turn of its code."""
    story = fusee.Stream[str]("story")
    first = ctx.step(narrate)
    await story.write(str(await ctx.wait_for(add)))
    word = await ctx.wait_for(app.go)
    first.cancel()
    await ctx.step(narrate)
    return word


WORKFLOWS = [
    headed,
    sharer,
    obeys,
    tolerant,
    late_parent,
    lingers,
    cart,
    undecided,
    chain,
    background,
    rationed,
    report,
]
WORKFLOWS += [narrator, impatient]
LINE = fusee.Queue("line", concurrency=1, concurrency_per_key=1)
CALENDAR = Cron("0 * 29 2 *", "Europe/Berlin", fold="first")
FIRST, SECOND = (datetime(2024, 2, 29, hour, tzinfo=UTC) for hour in (9, 10))
SCHEDULES = ("begun-at-4", "begun-at-5")


async def record_runs(engine):
    """Bring the runs into their states, and return what a later engine needs to know."""
    log = engine.runtime.core.log
    newest, log.format_level = log.format_level, 3
    upgraded = await engine.start(late_parent, "late-parent")
    log.format_level = 4
    await engine.schedules.put("begun-at-4", CALENDAR, report)
    await engine.schedules.pause("begun-at-4")
    log.format_level = newest
    await upgraded.signal(app.go, "go")
    await engine.schedules.put("begun-at-5", CALENDAR, report)
    await engine.schedules.pause("begun-at-5")  # So that a later 29 February starts nothing.
    triggered = {}
    for name in SCHEDULES:
        await engine.schedules.backfill(name, FIRST, SECOND)
        triggered[name] = await engine.schedules.trigger(name)

    await engine.start(tolerant, "tolerant")
    timed = await engine.options(timeout="2s", timeout_grace=0).start(obeys, "renewed")
    await engine.run(rationed, "first-ration")
    await (await engine.start(lingers, "lingers")).start_update("ask", update_id="ask")
    filled = await engine.signal_with_start(cart, "cart", add, 1)
    await (await engine.start(chain, "chain", [])).signal(app.go, "one", signal_id="used")
    cancelled = await engine.start(background, "background")
    await engine.start(obeys, "hung")
    await engine.start(undecided, "undecided")
    await engine.start(sharer, "sharer")
    narrating = await engine.start(narrator, "narrator")
    dropping = await engine.start(impatient, "dropped")
    await asyncio.sleep(1)

    core = engine.runtime.core  # Only a worker appends these records by itself.
    core.append(core.table.open_run("hung", 1), [Hung(at_us, "step 'call'") for at_us in (1, 2)])
    if not (waiting := core.table.open_run("undecided", 1)).is_parked:
        engine.runtime.scheduler.parking.park(waiting)
    await filled.signal(add, 2)
    await dropping.signal(add, 1)
    await narrating.signal(add, 1)
    await cancelled.cancel()
    child = engine.get(obeys, "reopened")
    await child.signal(app.go, "fail")
    for run_id in triggered.values():
        await engine.get(report, run_id).terminate()
    with suppress(fusee.WorkflowTimedOut):
        await timed.result()
    await child.reset(to=1, reapply="none")
    for run_id in triggered.values():
        await engine.get(report, run_id).reset(to=1)
    await asyncio.sleep(1)
    await timed.retry()
    await engine.get(tolerant, "tolerant").reset(to=2, new_id="forked", repeat_effects=True)
    await record_queued_runs(engine)
    for name, wait in (("old", "3650d"), ("new", 0.001), ("next", 0.001)):
        await engine.options(headers={"tenant": name}, debounce=wait).start(headed, "headed")
        await asyncio.sleep(0.5)  # The second start begins the run, and the third follows it.
    acted = await engine.start(obeys, "acted")
    with fusee.acting_as("anna", reason="INC-1"):
        await engine.queues.resume(LINE)
        await acted.signal("note", 1)
        await (await acted.reset(to=1)).pause()
    return {
        "triggered": triggered,
        "namespace": await engine.runtime.client.call(NamespaceRequest()),
        "dropped": ["dropped"],
        "hung": ["hung"],
        "queued": ["slot", "urgent", "debounced"],
        "conditions": ["undecided"],
        "acted": ["acted"],
        "forked": ["forked"],
        "streams": ["narrator"],
        "headers": ["new", "next"],
        "sharers": ["sharer"],
        "audited": ["set", "resume"],
    }


async def record_queued_runs(engine):
    """Leave a continued run with a slot, two runs that wait, and a start that follows a run."""
    queued = engine.options(queue=LINE.key("anna"))
    await (await queued.start(chain, "slot", [])).signal(app.go, "one")
    for words in (["old"], ["new"]):
        await queued.options(debounce=0.001).start(chain, "debounced", words)
    await queued.options(priority=1, queue_timeout="3650d").start(chain, "urgent", [])
    await engine.options(debounce=0.001).start(chain, "slot", ["next"])
    await engine.queues.set(LINE, max_waiting=9)


async def check_queued_runs_finish(engine, names):
    (info,) = await engine.queues.list()
    assert (info.running, info.max_waiting) == (1, 9)
    for name, words in zip(names, (["one"], [], ["new"]), strict=True):
        run = fusee.Run(engine._client(), name, 1, chain.signature.result_codec)
        await run.signal(app.go, "end")
        assert await run.result() == words
    await engine.get(chain, "slot").signal(app.go, "end")
    assert await engine.get(chain, "slot").result() == ["next"]


async def check_schedule_goes_on(engine, name, triggered):
    info = await engine.schedules.describe(name)
    assert (info.running, info.waiting) == (2, 1)
    assert triggered in info.running_ids
    for hour in (9, 10):
        run_id = f"{name}@2024-02-29T{hour:02d}:00:00Z"
        await until(partial(engine.count, f"id = '{run_id}'"), every_s=0.01)
        await engine.get(report, run_id).signal(app.go, "go")
        assert await engine.get(report, run_id).result() == f"2024-02-29T{hour + 1}:00:00+01:00"


async def check_runs_finish(engine, said):
    async def finish(definition, name, word="go"):
        await engine.get(definition, name).signal(app.go, word)
        return await engine.get(definition, name).result()

    assert (await engine.get(tolerant, "tolerant").describe()).open_children == 1
    await finish(tolerant, "tolerant")
    with pytest.raises(fusee.WorkflowTerminated):
        await engine.get(obeys, "reopened").result()

    await finish(obeys, "late-child", "late")
    assert await engine.get(late_parent, "late-parent").result() == "late"

    with pytest.raises(fusee.WorkflowTimedOut):
        await engine.get(obeys, "renewed").result()
    info = await (await engine.get(obeys, "renewed").retry()).describe()
    assert (info.ordinal, info.deadline - info.started_at) == (3, timedelta(seconds=2))

    unreadable = asyncio.create_task(engine.get(lingers, "lingers").signal(add, 1))
    await asyncio.sleep(0)
    assert await finish(lingers, "lingers", "answer") == "then"
    with pytest.raises(fusee.WorkflowFinished):
        await unreadable
    assert await engine.get(lingers, "lingers").update("ask", update_id="ask") == "answer"

    await engine.get(cart, "cart").signal(add, 3)
    assert await finish(cart, "cart") == [1, 0, 2, 3]

    assert not await engine.get(chain, "chain").signal(app.go, "one", signal_id="used")
    with pytest.raises(ValueError, match="signal-id-reused"):
        await engine.get(chain, "chain").signal("other", "one", signal_id="used")
    assert await finish(chain, "chain", "end") == ["one"]

    info = await engine.get(background, "background").describe()
    assert (info.status, info.status_text) == ("running", "then")
    with pytest.raises(fusee.WorkflowCancelled):
        await finish(background, "background")

    for name in said.get("acted", ()):
        events = (await engine.get(obeys, name).describe()).control_events
        assert [event.action for event in events] == ["signal", "reset", "pause"]
        assert {(event.by, event.reason) for event in events} == {("anna", "INC-1")}
        await engine.get(obeys, name).resume()
        assert await finish(obeys, name) == "go"

    for name in said.get("dropped", ()):
        assert await engine.count(f"id = '{name}' AND state = 'waiting'") == 1
        assert await finish(impatient, name) == "go"

    for name in said.get("conditions", ()):
        (place,) = (await engine.get(undecided, name).describe()).conditions
        assert place.endswith(" in undecided")
        assert await finish(undecided, name) == "go"

    for ordinal, name in enumerate(said.get("headers", ()), start=1):
        run = fusee.Run(engine._client(), "headed", ordinal, headed.signature.result_codec)
        await run.signal(app.go, "go")
        assert await run.result() == name

    for name in said.get("forked", ()):
        assert (await engine.get(tolerant, name).describe()).forked_from == "tolerant"
        assert await finish(tolerant, name) == await engine.get(tolerant, "tolerant").result()

    for name in said.get("streams", ()):
        assert await finish(narrator, name) == "go"
        story = [(one.offset, one.value) async for one in engine.get(narrator, name).read("story")]
        assert story == [(1, "once"), (2, "1"), (3, "once")]

    for name in said.get("sharers", ()):
        await finish(obeys, "shared", "joint")
        assert await engine.get(sharer, name).result() == "joint"

    if "audited" in said:
        (queue,) = await engine.queues.list()
        assert [event.action for event in queue.control_events] == said["audited"]
        assert (queue.control_events[-1].by, queue.control_events[-1].reason) == ("anna", "INC-1")

    if "namespace" in said:
        assert await engine.runtime.client.call(NamespaceRequest()) == said["namespace"]

    if "queued" in said:
        await check_queued_runs_finish(engine, said["queued"])

    for name in said["hung"]:
        with pytest.raises(fusee.RunHeld, match="step 'call'"):
            await engine.get(obeys, name).query("any")
        await engine.get(obeys, name).retry()
        assert await finish(obeys, name) == "go"

    async def is_rationed():
        return [limit.waiting for limit in await engine.limits.list()] == [1]

    await engine.start(rationed, "second-ration")
    await until(is_rationed, every_s=0.01)

    for name in SCHEDULES:
        await check_schedule_goes_on(engine, name, said["triggered"][name])


async def record_stored_calls(url, key):
    """Leave a signal that was delivered, one that was refused, and three calls that wait."""
    async with fusee.Engine.open(url, key=key) as client:
        later = client.options(wait_for_worker=False)
        async with fusee.Engine.open(url, workflows=WORKFLOWS, key=key):
            await later.get(cart, "stored").signal(add, 9)
            await (await later.signal_with_start(cart, "stored", add, 1)).signal(add, 2)
            await later.get(cart, "stored").describe()
        await later.get(cart, "stored").signal(add, 3)
        await later.options(queue=LINE).start(obeys, "stored-start")
        await later.get(obeys, "stored-start").signal(app.go, "stored")


async def check_stored_calls_finish(url, key):
    async with (
        fusee.Engine.open(url, key=key) as client,
        fusee.Engine.open(url, workflows=WORKFLOWS, key=key),
    ):
        assert await client.get(obeys, "stored-start").result() == "stored"
        await client.get(cart, "stored").signal(app.go, "go")
        assert await client.get(cart, "stored").result() == [1, 0, 2, 3]
