"""An acknowledged signal is read, carried on or reported, also if it meets the end of its run."""

from __future__ import annotations

import asyncio
import contextlib

import pytest

from fusee import AlreadyFinished, AlreadyRunning, Context, WorkflowFinished, workflow
from fusee.record.kinds import Finishing, SignalReceived, Stage
from fusee.testing import Faults, Simulator
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened


async def work(seconds: float) -> None:
    await asyncio.sleep(seconds)


async def handle(number: int) -> None:
    """A step."""


@workflow
async def waits(ctx: Context, form: str) -> object:
    if form == "own timeout":
        return await ctx.wait_for("event", timeout=10, default="timed out")
    with contextlib.suppress(TimeoutError):
        return await asyncio.wait_for(ctx.wait_for("event"), 10)
    return "timed out"


@pytest.mark.parametrize("form", ["own timeout", "asyncio.wait_for"])
@pytest.mark.stays("the order of one run's inbox")
@in_loop
async def test_a_signal_accepted_before_the_turn_wins_over_a_fired_timeout(form: str) -> None:
    async with opened(waits) as world:
        run = await world.engine.start(waits, "w", form)
        await world.settle()
        world.clock.now_us += 11_000_000

        world.scheduler.fire_timers(10)
        await run.signal("event", "in time")

        assert await run.result() == "in time"


@workflow
async def collector(ctx: Context, last_step_s: float) -> None:
    while (number := await ctx.wait_for("event", timeout=10, default=None)) is not None:
        await ctx.step(handle, number)
    _ = ctx.step(work, last_step_s)


@pytest.mark.parametrize(("seed", "last_step_s"), [(0, 2), (0, 100), (1, 2), (2, 2)])
def test_a_collector_that_ends_when_idle_handles_every_acknowledged_signal(
    seed: int, last_step_s: float
) -> None:
    sim = Simulator(
        [collector], seed=seed, faults=Faults(crash=0.1) if seed else None, strict=False
    )
    handled = sim.stub(handle, lambda number: None)

    async def scenario(sim: Simulator) -> None:
        engine = sim.engine.options(on_conflict="use_existing", reuse="allow")
        for number in range(8):
            await engine.signal_with_start(collector, "c", "event", number, last_step_s)
            await sim.advance(11 if number % 2 else 10 + number / 4000)

    sim.run(scenario)

    assert {call.args[0] for call in handled.calls} == set(range(8))


@pytest.mark.parametrize("crashes", [False, True])
def test_a_call_to_a_run_without_code_is_refused_once_the_run_has_closed(crashes: bool) -> None:
    sim = Simulator([collector])

    async def scenario(sim: Simulator) -> None:
        run = await sim.engine.start(collector, "c", 5)
        await sim.advance(11)
        if crashes:
            await sim.crash()

        with pytest.raises(WorkflowFinished, match="has finished"):
            await run.signal("event", 1)
        assert (await run.describe()).status == "completed"

        await sim.engine.start(collector, "d", 5)
        await sim.advance(11)
        joining = sim.engine.options(on_conflict="use_existing")
        with pytest.raises(AlreadyFinished):
            await joining.signal_with_start(collector, "d", "event", 1, 5)

    sim.run(scenario)


@workflow
async def lingers(ctx: Context) -> None:
    @ctx.on_update("ask")
    async def _ask() -> object:
        await ctx.sleep(5)
        return await ctx.wait_for("answer")

    await ctx.condition(lambda: ctx.running_updates > 0)


@pytest.mark.parametrize("idle", [1, "30d"])
def test_a_finishing_run_accepts_only_the_signals_that_a_handler_waits_for(idle: str) -> None:
    sim = Simulator([lingers])

    async def scenario(sim: Simulator) -> None:
        run = await sim.engine.start(lingers, "w")
        update = asyncio.create_task(run.update("ask"))
        await sim.advance(idle)
        if idle != 1:
            with pytest.raises(WorkflowFinished, match="none of its code can read signal 'other'"):
                await run.signal("other")
            joining = sim.engine.options(on_conflict="use_existing", reuse="allow")
            with pytest.raises(AlreadyRunning, match="send it again when the run has closed"):
                await joining.signal_with_start(lingers, "w", "other", None)

        await run.signal("answer", 42)

        assert await update == 42

    sim.run(scenario)


@workflow
async def slow_to_cancel(ctx: Context, parent: str) -> str:
    try:
        await ctx.wait_for("never")
    except asyncio.CancelledError:
        await ctx.sleep("30d")
        try:
            await ctx.external(parent).signal("report")
        except WorkflowFinished:
            return "refused"
    return "accepted"


@workflow
async def leaves_a_child(ctx: Context) -> None:
    child = ctx.child(slow_to_cancel, "child", "parent")
    await ctx.sleep(1)
    child.cancel()


@in_loop
async def test_a_run_is_told_at_once_that_its_finishing_parent_reads_no_signal() -> None:
    async with opened(leaves_a_child, slow_to_cancel) as world:
        parent = await world.engine.start(leaves_a_child, "parent")

        await world.finish(parent.result())

        assert await world.engine.get(slow_to_cancel, "child").result() == "refused"
        assert [record.stage for record in world.records(Finishing)] == [Stage.CODE_ENDED]
        assert not world.records(SignalReceived)


@workflow
async def ignores(ctx: Context, how: str) -> None:
    _ = ctx.wait_for("taken but not read") if how == "return" else None
    await ctx.wait_for("go")
    if how == "continue":
        return ctx.continue_as_new("")
    return None


@pytest.mark.parametrize(
    ("how", "logged"),
    [
        ("return", "w/1 ended with 3 unread signal(s): 'typo' (2), 'taken but not read' (1)"),
        ("terminate", "w/1 ended with 3 unread signal(s): 'typo' (2), 'taken but not read' (1)"),
        ("pause", "w/1 ended with 3 unread signal(s): 'typo' (2), 'taken but not read' (1)"),
        ("continue", None),
        ("reset", None),
    ],
)
@in_loop
async def test_a_run_that_ends_with_unread_signals_logs_them_unless_a_successor_gets_them(
    how: str, logged: str | None, caplog: pytest.LogCaptureFixture
) -> None:
    async with opened(ignores) as world:
        run = await world.engine.start(ignores, "w", how)
        for name in ("typo", "typo", "taken but not read"):
            await run.signal(name)

        if how == "reset":
            await run.reset(to=1)
        elif how in ("return", "continue"):
            await run.signal("go")
        else:
            if how == "pause":
                await run.pause()
            await run.terminate()
        await world.settle()

    lines = [line for line in caplog.messages if "unread" in line]
    assert lines == ([f"{logged} [unread-signals]"] if logged else [])


@workflow
async def takes_two(ctx: Context) -> list[object]:
    seen: list[object] = []
    ctx.on_signal("event")(seen.append)
    ctx.on_update("event")(seen.append)
    await ctx.condition(lambda: len(seen) == 2)
    return seen


@pytest.mark.parametrize("method", ["signal_with_start", "update_with_start"])
@in_loop
async def test_a_message_that_joined_a_run_is_recognized_after_later_runs_have_started(
    method: str,
) -> None:
    async with opened(takes_two) as world:

        async def send(name: str) -> None:
            engine = world.engine.options(
                on_conflict="use_existing", reuse="allow", request_id=name
            )
            await getattr(engine, method)(takes_two, "w", "event", name)
            await world.settle()

        for name in "abcde" + "bd" + "f":
            await send(name)

        last = world.engine.get(takes_two, "w")
        assert ((await last.describe()).ordinal, await last.result()) == (3, ["e", "f"])


@workflow(name="lingers")
async def lingers_longer(ctx: Context) -> object:
    await lingers(ctx)
    return await ctx.wait_for("more")


@in_loop
async def test_a_finishing_run_accepts_signals_again_if_new_code_goes_on() -> None:
    async with opened(lingers) as old:
        await (await old.engine.start(lingers, "w")).start_update("ask")
        await old.settle()
        log = list(old.log)
    async with opened(lingers_longer, log=log) as new:
        await new.settle()

        assert [record.stage for record in new.records(Finishing)] == [
            Stage.MAIN_ENDED,
            Stage.RUNNING,
        ]
        await new.engine.get(lingers_longer, "w").signal("unheard of")
