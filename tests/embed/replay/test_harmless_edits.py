"""Edits that a run of format level 7 survives: reads of the time, a map's limit, a new result."""

import asyncio
import random
from datetime import timedelta

import pytest

import fusee
from fusee import Context, workflow
from fusee.base.durations import instant_us
from fusee.record.kinds import Drawn, MapLimited, Scheduled
from tests.support.aio import in_loop
from tests.support.apps.edited_programs import Traces, builds_of, pauses_of, plan_of
from tests.support.memory_worlds import MORNING_US, ManualClock, opened

pytestmark = pytest.mark.since_level(7, "an older run is held")
STAGE = fusee.SearchKey[int]("stage")


class TickingClock(ManualClock):
    """No two reads of one turn get the same time."""

    def monotonic_ns(self):
        self.now_us += 1
        return self.now_us * 1000


async def work(value: int = 0) -> int:
    return value


@workflow
async def part(ctx: Context, number: int) -> str:
    await ctx.sleep(1 + number * 7 % 5)
    return ctx.info.id


def generated(plan, build):
    @workflow(name="flow")
    async def flow(ctx: Context) -> None:
        trace, calls = [], []

        def read(number):
            if number in build.reads:
                trace.append(("read", number, instant_us(ctx.now())))

        async def execute(kind, number):
            match kind:
                case "read":
                    read(number)
                case "stamp":
                    ctx.uuid4()
                    trace.append((kind, number, time_us := instant_us(ctx.now())))
                    await ctx.step(work, time_us)
                case "step":
                    await ctx.step(work, number)
                case "background":
                    ctx.step(work, number)
                case "uuid":
                    trace.append((kind, number, str(ctx.uuid4())))
                case "search":
                    ctx.set_search(STAGE.set(number))
                case "patch":
                    trace.append((kind, number, ctx.patched("fee")))
                case "map":
                    ids = await ctx.map(part, range(5), max_parallel=build.limit)
                    trace.append((kind, number, ids))
                case "wait":
                    await ctx.wait_for("wait")
                case _:
                    await ctx.condition(lambda: kind in calls)
                    calls.remove(kind)

        ctx.on_query("trace")(lambda: trace)
        ctx.on_signal("signal")(lambda: (read(0), calls.append("signal")))
        ctx.on_update("update")(lambda: read(1) or calls.append("update"))
        for instruction in plan:
            await execute(*instruction)

    return flow


@pytest.mark.parametrize("seed", range(12))
@in_loop
async def test_any_sequence_of_deploys_keeps_the_times_and_the_decisions(seed, caplog):
    plan, builds, rng, traces = plan_of(seed), builds_of(seed), random.Random(seed), Traces()
    clock, log, pauses, is_open = TickingClock(), [], pauses_of(plan), True
    while is_open:
        flow = generated(plan, build := rng.choice(builds))
        async with opened(flow, part, log=log, clock=clock) as world:
            run = world.engine.get("flow", "w") if log else await world.engine.start(flow, "w")
            await world.settle()
            traces.check(build, [*map(list, await run.query("trace"))])
            world.advance(2)  # A map may still be in progress at the next deploy.
            await world.settle()
            is_open = (await run.describe()).status == "running"
            if is_open and pauses and not world.core.timers.next_due_us() and rng.random() < 0.7:
                kind = pauses.pop(0)
                await world.finish(run.update(kind) if kind == "update" else run.signal(kind))
                await world.settle()
            traces.check(build, [*map(list, await run.query("trace"))])
        log = world.log

    for build in builds:
        async with opened(generated(plan, build), part, log=log, clock=clock) as world:
            run = world.engine.get("flow", "w")
            traces.check(build, [*map(list, await run.query("trace"))])
            position = rng.randint(1, (await run.describe()).journal_operations)
            fork = await run.reset(to=position, new_id="fork", repeat_effects=True)
            await world.finish(fork.result())
            Traces().check(build, [*map(list, await fork.query("trace"))])
    assert not [text for text in caplog.messages if "held" in text]


def with_reads(before=False, kept=True):
    @workflow(name="flow")
    async def flow(ctx: Context) -> list[int]:
        times = [ctx.now()] if before else []
        await ctx.step(work)
        await ctx.sleep("1h")
        times += [ctx.now()] if before else []
        times += [ctx.now()] if kept else []
        ctx.on_query("times")(lambda: [instant_us(time) - MORNING_US for time in times])
        await ctx.condition(lambda: False)
        return []

    return flow


async def waiting_log(flow, seconds=3600):
    async with opened(flow) as world:
        await world.engine.start(flow, "w")
        await world.settle()
        world.advance(seconds)
        await world.settle()
    return world.log


@in_loop
async def test_an_added_read_gets_the_time_of_its_turn_also_in_the_last_one():
    hour_us, log = 3_600_000_000, await waiting_log(with_reads())

    async with opened(with_reads(True), log=log, clock=ManualClock(MORNING_US * 2)) as world:
        assert await world.engine.get("flow", "w").query("times") == [0, hour_us, hour_us]

    assert [one.position for one in world.records(Drawn)] == [3, 4]


@in_loop
async def test_code_that_goes_beyond_the_journal_reads_the_present_time():
    @workflow(name="flow")
    async def patched(ctx: Context) -> int:
        await ctx.step(work)
        await ctx.sleep("1h")
        return instant_us(ctx.now()) if ctx.patched("end") else 0

    log = await waiting_log(with_reads(kept=False))
    async with opened(patched, log=log, clock=ManualClock(MORNING_US * 2)) as world:
        assert await world.engine.get("flow", "w").result() == MORNING_US * 2


@in_loop
async def test_a_reset_to_a_read_gives_it_the_present_time_and_its_position():
    log = await waiting_log(with_reads())

    async with opened(with_reads(), log=log, clock=ManualClock(MORNING_US * 2)) as world:
        run = await world.engine.get("flow", "w").reset(to=3)

        assert await run.query("times") == [MORNING_US]
        assert (await run.describe()).journal_operations == 3


@in_loop
async def test_calls_that_move_to_an_earlier_turn_keep_their_times(caplog):
    def stamps(is_parallel):
        @workflow(name="flow")
        async def flow(ctx: Context) -> None:
            async def stamp():
                await ctx.step(work, instant_us(ctx.now()))

            if is_parallel:
                await asyncio.gather(stamp(), stamp(), stamp())
            for _ in () if is_parallel else range(3):
                await stamp()
            await ctx.wait_for("go")

        return flow

    async with opened(flow := stamps(False), clock=TickingClock()) as world:
        await world.engine.start(flow, "w")
        await world.settle()
    async with opened(stamps(True), log=world.log) as world:
        await world.engine.get("flow", "w").signal("go")
        await world.finish(world.engine.get("flow", "w").result())

    assert not caplog.messages


@in_loop
async def test_a_removed_step_is_still_reported_behind_a_removed_read():
    def program(is_whole):
        @workflow(name="flow")
        async def flow(ctx: Context) -> None:
            if is_whole:
                await ctx.step(work, instant_us(ctx.now() + timedelta(1)))
            await ctx.condition(lambda: False)

        return flow

    async with opened(program(False), log=await waiting_log(program(True))) as world:
        await world.settle()

        assert world.held("w").text.startswith("the journal recorded step 'work' here")


def mapping(limit):
    @workflow(name="flow")
    async def flow(ctx: Context) -> list[str]:
        return await ctx.map(part, range(12), max_parallel=limit, id=lambda n: f"part-{n}")

    return flow


@pytest.mark.parametrize("limit", [1, 4, 8, 10**30])
@in_loop
async def test_a_map_in_progress_takes_a_new_limit_for_its_remaining_items(limit):
    async with opened(flow := mapping(4), part) as world:
        await world.engine.start(flow, "w")
        await world.settle()
    async with opened(mapping(limit), part, log=world.log) as world:
        run, most = world.engine.get("flow", "w"), 0
        await world.settle()
        while (info := await run.describe()).status == "running":
            if info.journal_operations > 4:
                most = max(most, len(info.pending))
            world.advance(1)
            await world.settle()

        assert await run.result() == [f"part-{n}" for n in range(12)]

    assert most == min(limit, 12)
    assert len(world.records(MapLimited)) == 1 + (limit != 4)


@in_loop
async def test_a_step_that_has_returned_nothing_replays_as_none():
    def notifying(result):
        async def notify():
            return result

        notify.__annotations__["return"] = type(result)

        @workflow(name="flow")
        async def flow(ctx: Context) -> list[int | None]:
            first = await ctx.step("notify", notify)
            await ctx.sleep("2h")
            return [first, await ctx.step("notify", notify)]

        return flow

    async with opened(notifying(1), log=await waiting_log(notifying(None))) as world:
        assert await world.finish(world.engine.get("flow", "w").result()) == [None, 1]

    assert len(world.records(Scheduled)) == 3
