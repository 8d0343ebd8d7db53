"""Pauses, delayed starts and time limits, also for runs that are parked, held or restarted."""

from __future__ import annotations

import asyncio
from datetime import timedelta

import pytest

import fusee
from fusee import Context, Retry, workflow
from fusee.testing import Faults, Simulator, across_seeds
from tests.support.aio import in_loop
from tests.support.memory_worlds import ManualClock, opened

HOUR = 3600


async def echo(text: str) -> str:
    return text


@workflow
async def sleeper(ctx: Context) -> str:
    state = ["sleeping"]
    ctx.on_query("state")(lambda: state[0])
    try:
        await ctx.sleep("1h")
        state[0] = "waiting"
        return await ctx.wait_for("go")
    except asyncio.CancelledError:
        await ctx.step(echo, "cleanup")
        raise


async def steps_of(run) -> list[str | None]:
    return [entry.outcome for entry in await run.journal() if entry.kind == "step"]


# ---------------------------------------------------------------- pauses


def test_a_paused_run_buffers_and_answers_but_does_not_advance_even_after_a_restart():
    async def scenario(sim: Simulator) -> None:
        run = await sim.engine.start(sleeper, "a")
        await run.pause("incident")
        await run.pause()
        await sim.advance("2h")
        await run.signal("go", "done")
        await sim.crash()
        await sim.advance("2h")
        assert await run.query("state") == "sleeping"
        await sim.advance("2h")
        await sim.evict()
        info = await run.describe()
        assert (info.paused, info.unread_signals) == (True, {"go": 1})

        await run.resume()

        assert await run.result() == "done"
        events = (await run.describe()).control_events
        assert [(e.action, e.reason) for e in events] == [("pause", "incident"), ("resume", "")]

    Simulator([sleeper], seed=1).run(scenario)


@in_loop
async def test_a_pause_lets_running_steps_finish_and_starts_no_queued_step_or_retry():
    proceed, began = asyncio.Event(), []

    async def work(number: int) -> int:
        began.append(number)
        await proceed.wait()
        if number == 1 and fusee.current_step().attempt == 1:
            raise ConnectionError
        return number

    @workflow
    async def flow(ctx: Context) -> list[int]:
        retrying = ctx.options(retry=Retry(2))
        return await asyncio.gather(*(retrying.step(work, number) for number in range(4)))

    async with opened(flow, async_steps=2) as world:
        run = await world.engine.start(flow, "a")
        await world.settle()

        await run.pause()
        proceed.set()
        await world.settle()
        world.advance(HOUR)
        await world.settle()

        assert began == [0, 1]
        assert await steps_of(run) == ["0", None, None, None]
        await run.resume()
        assert await world.finish(run.result()) == [0, 1, 2, 3]
        assert sorted(began) == [0, 1, 1, 2, 3]


def test_an_update_waits_until_its_run_is_resumed():
    @workflow
    async def flow(ctx: Context) -> None:
        @ctx.on_update("double")
        def double(number: int) -> int:
            return 2 * number

        await ctx.wait_for("go")

    async def scenario(sim: Simulator) -> None:
        run = await sim.engine.start(flow, "a")
        await run.pause()
        await sim.advance("1h")
        updating = asyncio.ensure_future(run.update("double", 2))
        await sim.advance("1h")
        assert not updating.done()

        await run.resume()

        assert await updating == 4

    Simulator([flow], seed=1).run(scenario)


def test_a_query_does_not_reveal_an_end_that_a_paused_run_has_not_recorded():
    @workflow
    async def at_once(ctx: Context) -> str:
        ctx.on_query("state")(lambda: "ended")
        return "done"

    async def scenario(sim: Simulator) -> None:
        run = await sim.engine.options(delay="1h").start(at_once, "a")
        await run.pause()
        await sim.advance("2h")

        with pytest.raises(fusee.QueryFailed, match="has not begun"):
            await run.query("state")

        await run.resume()
        assert (await run.result(), await run.query("state")) == ("done", "ended")

    Simulator([at_once], seed=1).run(scenario)


# ---------------------------------------------------------------- delays


def test_a_delayed_run_buffers_signals_and_its_sleeps_count_from_the_end_of_the_delay():
    async def scenario(sim: Simulator) -> None:
        run = await sim.engine.options(delay="1d").start(sleeper, "a")
        await run.signal("go", "done")
        await sim.crash()
        with pytest.raises(fusee.QueryFailed, match="has not begun"):
            await run.query("state")
        await sim.advance("23h")
        assert await run.journal() == []

        assert await run.result() == "done"

        info = await run.describe()
        assert info.delayed_until - info.started_at == timedelta(days=1)
        assert timedelta(hours=25) <= info.closed_at - info.started_at < timedelta(hours=25.1)

    Simulator([sleeper], seed=1).run(scenario)


# ---------------------------------------------------------------- time limits


@pytest.mark.parametrize(
    ("reaction", "status", "closed_after_s"),
    [
        ("raises", "timed_out", 100),
        ("ignores", "timed_out", 130),
        ("continues", "timed_out", 100),
        ("returns", "completed", 100),
        ("fails", "failed", 100),
    ],
)
@in_loop
async def test_the_code_decides_the_outcome_only_within_the_grace_period(
    reaction, status, closed_after_s
):
    @workflow
    async def flow(ctx: Context) -> None:
        try:
            await ctx.sleep("1d")
        except asyncio.CancelledError:
            if reaction == "raises":
                raise
            if reaction == "ignores":
                await ctx.sleep("1d")
            if reaction == "continues":
                return ctx.continue_as_new()
            if reaction == "fails":
                raise ValueError from None
        return None

    async with opened(flow) as world:
        run = await world.engine.options(delay=40, timeout=60).start(flow, "a")

        await world.finish(asyncio.gather(run.result(), return_exceptions=True))

        info = await run.describe()
        assert (info.status, info.deadline - info.started_at) == (status, timedelta(seconds=100))
        assert round((info.closed_at - info.started_at).total_seconds()) == closed_after_s


def test_the_limit_and_the_memo_cover_the_whole_chain():
    @workflow
    async def flow(ctx: Context) -> None:
        await ctx.sleep("1h")
        return ctx.continue_as_new()

    async def scenario(sim: Simulator) -> None:
        run = await sim.engine.options(timeout="210m", memo={"n": 1}).start(flow, "a")

        with pytest.raises(fusee.WorkflowTimedOut):
            await run.result()

        info = await sim.engine.get(flow, "a").describe()
        assert (info.ordinal, info.status, info.memo) == (4, "timed_out", {"n": 1})

    Simulator([flow], seed=1).run(scenario)


@in_loop
async def test_a_limit_that_passed_during_an_outage_still_leaves_time_to_clean_up():
    async with opened(sleeper) as world:
        await world.engine.options(timeout="10m").start(sleeper, "a")
        await world.settle()
    later_us = world.clock.now_us + HOUR * 10**6
    async with opened(log=world.log, clock=ManualClock(later_us)) as without_code:
        await without_code.settle()
        assert (await without_code.engine.get("sleeper", "a").describe()).cancel_requested

    async with opened(sleeper, log=without_code.log, clock=ManualClock(2 * later_us)) as again:
        run = again.engine.get(sleeper, "a")
        with pytest.raises(fusee.WorkflowTimedOut):
            await run.result()
        assert await steps_of(run) == ['"cleanup"']


@pytest.mark.parametrize("option", [{"timeout": 0}, {"delay": "soon"}, {"timeout_grace": "x"}])
@in_loop
async def test_a_bad_duration_is_refused(option):
    async with opened(sleeper) as world:
        with pytest.raises(ValueError, match=r"a run needs time|not a duration"):
            world.engine.options(**option)


# ---------------------------------------------------------------- runs that are not in memory

ENDS = {
    "cancel": (fusee.WorkflowCancelled, ['"cleanup"']),
    "terminate": (fusee.WorkflowTerminated, []),
    "time out": (fusee.WorkflowTimedOut, ['"cleanup"']),
}


@pytest.mark.parametrize("how", ENDS)
@pytest.mark.parametrize("state", ["parked", "delayed", "paused"])
def test_a_run_that_is_only_in_the_store_can_be_ended(state, how):
    error, steps = ENDS[how]

    async def scenario(sim: Simulator) -> None:
        engine = sim.engine.options(delay="1d" if state == "delayed" else 0, timeout="1d")
        run = await engine.start(sleeper, "a")
        if state == "paused":
            await run.pause()
        await sim.advance("2h")
        await sim.crash()
        await sim.advance("1m")
        assert (await sim.world.serving()).engine.runtime.core.table.remembered("a") is None

        if how != "time out":
            await getattr(run, how)()
        if (state, how) == ("paused", "cancel"):
            await sim.advance("1h")
            assert await steps_of(run) == []
            await run.resume()

        with pytest.raises(error):
            await run.result()
        has_no_turn = (state, how) in (("paused", "time out"), ("delayed", "cancel"))
        assert await steps_of(run) == ([] if has_no_turn else steps)

    Simulator([sleeper], seed=1).run(scenario)


@pytest.mark.parametrize("how", ENDS)
@in_loop
async def test_a_held_run_takes_every_request_without_its_code(how):
    async with opened(sleeper) as world:
        await world.engine.options(timeout="10m").start(sleeper, "a")
        await world.settle()
    async with opened(log=world.log) as held:
        run = held.engine.get("sleeper", "a")
        await held.settle()
        assert (await run.describe()).held == "no-code"

        if how == "time out":
            for seconds in (600, 30):
                held.advance(seconds)
                await held.settle()
        else:
            await getattr(run, how)()

        status = (await run.describe()).status
        assert status == {"cancel": "running", "terminate": "terminated"}.get(how, "timed_out")
    async with opened(sleeper, log=held.log) as again:
        run = again.engine.get(sleeper, "a")
        with pytest.raises(ENDS[how][0]):
            await run.result()
        assert await steps_of(run) == (['"cleanup"'] if how == "cancel" else [])


@workflow
async def worker(ctx: Context, rounds: int) -> None:
    try:
        for number in range(3):
            ctx.set_status_text(f"step {number}")
            await ctx.step(echo, "work")
            await ctx.sleep("20s")
    except asyncio.CancelledError:
        await ctx.step(echo, "cleanup")
        raise
    return ctx.continue_as_new(rounds + 1)


@pytest.mark.slow
@across_seeds(25)
def test_every_request_takes_effect_once_under_crashes_and_evictions(seed: int) -> None:
    how = ("cancel", "terminate", "time out")[seed % 3]

    async def scenario(sim: Simulator) -> None:
        options = sim.engine.options(delay=seed % 4 * 10, timeout="10m", timeout_grace="5m")
        run = await options.start(worker, "a", 0)
        await sim.advance(seed % 120)
        await run.pause()
        newest = sim.engine.get(worker, "a")
        before = len(await newest.journal())
        await sim.advance("3m")
        assert len(await newest.journal()) == before
        await run.resume()
        await sim.advance(seed % 29)
        if how != "time out":
            await getattr(run, how)()

        with pytest.raises(ENDS[how][0]):
            await run.result()

        assert [step for step in await steps_of(newest) if step == '"cleanup"'] == ENDS[how][1]

    Simulator([worker], seed=seed, faults=Faults(crash=0.3, evict=0.3)).run(scenario)
