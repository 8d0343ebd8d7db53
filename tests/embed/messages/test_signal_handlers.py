"""`ctx.on_signal`: each signal reaches its handler once and in order, live and on replay."""

from __future__ import annotations

import asyncio

import pytest

from fusee import (
    Context,
    Engine,
    Signal,
    WorkflowCancelled,
    WorkflowFailed,
    WorkflowFinished,
    workflow,
)
from fusee.testing import Faults, Simulator
from tests.support.aio import in_loop
from tests.support.memory_worlds import opened

add = Signal[int]("add")
remove = Signal[int]("remove")


async def save(number: int) -> int:
    return number


@workflow
async def cart(ctx: Context, waits: bool) -> list[str]:
    seen: list[str] = []

    @ctx.on_signal(add)
    def _add(number: int) -> None:
        seen.append(f"+{number}")

    @ctx.on_signal(remove)
    def _remove(number: int) -> None:
        seen.append(f"-{number}")

    ctx.on_query("seen")(lambda: seen)
    seen.append("go")
    if waits:
        await ctx.step(save, len(seen))
        await ctx.wait_for("close")
    return seen


@in_loop
async def test_buffered_signals_reach_their_handlers_in_order_before_the_code_goes_on() -> None:
    async with opened(cart) as world:
        run = await world.engine.options(delay=1).start(cart, "w", True)
        for signal, number in ((add, 1), (remove, 1), (add, 2)):
            await run.signal(signal, number)
        world.advance(2)
        await world.settle()
        await run.signal(add, 3)
        log = list(world.log)
    async with opened(cart, log=log) as again:
        run = again.engine.get(cart, "w")
        await run.signal(remove, 2)
        await run.signal("close")

        assert await run.result() == ["+1", "-1", "+2", "go", "+3", "-2"]
        assert await run.query("seen") == ["+1", "-1", "+2", "go", "+3", "-2"]


@in_loop
async def test_a_workflow_that_never_waits_gets_the_signal_of_its_start() -> None:
    async with opened(cart) as world:
        run = await world.engine.signal_with_start(cart, "w", add, 7, False)

        assert await run.result() == ["+7", "go"]


@in_loop
async def test_a_handler_gets_its_backlog_before_a_wait_can_end_the_run(
    caplog: pytest.LogCaptureFixture,
) -> None:
    async with opened(cart) as world:
        run = await world.engine.start(cart, "w", True)
        await world.settle()
        await run.pause()
        for name, value in (("add", 1), ("add", "no number"), ("close", None), ("add", 2)):
            await run.signal(name, value)
        await run.resume()

        assert await run.result() == ["go", "+1", "+2"]
        assert "leaves signal 2 unread" in caplog.text


@workflow(name="cart")
async def cart_without_handlers(ctx: Context, waits: bool) -> list[str]:
    await ctx.step(save, 1)
    await ctx.wait_for("close")
    return []


@in_loop
async def test_a_handler_can_be_added_to_an_open_run_and_a_used_one_cannot_be_removed() -> None:
    async with opened(cart_without_handlers) as old:
        run = await old.engine.start(cart_without_handlers, "w", True)
        await old.settle()
        await run.signal(add, 1)
        log = list(old.log)
    async with opened(cart, log=log) as new:
        await new.settle()
        assert await new.engine.get(cart, "w").query("seen") == ["go", "+1"]
        log = list(new.log)
    async with opened(cart_without_handlers, log=log) as old:
        await old.settle()
        held = old.held("w")

    assert held is not None
    assert "without a handler for it" in held.text


@in_loop
async def test_a_reset_gives_the_handlers_each_signal_once() -> None:
    async with opened(cart) as world:
        run = await world.engine.signal_with_start(cart, "w", add, 1, True)
        await world.settle()
        await run.signal(add, 2)
        await run.signal(add, 3)

        await run.reset(to=5)
        await run.signal("close")

        assert await run.result() == ["+1", "go", "+2", "+3"]


@workflow
async def ledger(ctx: Context, total: int) -> int:
    count, is_closed = 0, False

    @ctx.on_signal(add)
    async def _add(number: int) -> None:
        nonlocal total, count
        count += 1
        saved = await ctx.step(save, number)
        total += saved

    @ctx.on_signal("close")
    def _close() -> None:
        nonlocal is_closed
        is_closed = True

    await ctx.condition(lambda: (is_closed or count >= 3) and not ctx.running_signal_handlers)
    return total if is_closed else ctx.continue_as_new(total)


@pytest.mark.parametrize("seed", range(4))
def test_async_handlers_get_each_signal_once_across_crashes_parking_and_continuing(
    seed: int,
) -> None:
    sim = Simulator([ledger], seed=seed, faults=Faults(crash=0.2))

    async def scenario(sim: Simulator) -> int:
        run = await sim.engine.start(ledger, "w", 0)
        for number in range(10):
            await run.signal(add, 2**number)
            await sim.advance("1d" if number == 4 else 0)
        await run.signal("close")
        return await run.result()

    assert sim.run(scenario) == 1023


@workflow
async def ends(ctx: Context, how: str) -> None:
    @ctx.on_signal("work")
    async def _work() -> None:
        try:
            await ctx.sleep("1h")
        finally:
            await ctx.step(save, 1)

    await ctx.wait_for("end")
    if how == "fail":
        raise ValueError("no")


@pytest.mark.parametrize(
    ("how", "error"), [("return", None), ("fail", WorkflowFailed), ("cancel", WorkflowCancelled)]
)
@in_loop
async def test_a_run_waits_for_its_handlers_and_cancels_them_unless_it_returned(
    how: str, error: type[Exception] | None
) -> None:
    async with opened(ends) as world:
        began_us = world.clock.now_us
        run = await world.engine.signal_with_start(ends, "w", "work", None, how)
        await world.settle()

        await (run.cancel() if how == "cancel" else run.signal("end"))
        (ended,) = await world.finish(asyncio.gather(run.result(), return_exceptions=True))

        assert type(ended) is (error or type(None))
        assert [entry.name for entry in await run.journal() if entry.kind == "step"] == ["save"]
        assert (world.clock.now_us - began_us >= 3_600_000_000) == (how == "return")


@workflow
async def fragile(ctx: Context) -> str:
    ctx.on_signal("divide")(lambda number: 1 // number)
    ctx.on_signal("continue")(lambda: ctx.continue_as_new())  # noqa: PLW0108 - it takes no value

    @ctx.on_signal("later")
    async def _later() -> None:
        await ctx.step(save, 1)
        raise KeyError("late")

    try:
        ctx.on_signal("wrong")(lambda first, second: None)
    except TypeError as error:
        await ctx.wait_for("close")
        return str(error)
    return ""


@in_loop
async def test_the_error_of_a_handler_is_logged_and_the_run_goes_on(
    caplog: pytest.LogCaptureFixture,
) -> None:
    async with opened(fragile) as world:
        run = await world.engine.signal_with_start(fragile, "w", "divide", 0)
        for name in ("continue", "later", "close"):
            await run.signal(name)

        assert "takes the signal's value, or no argument" in await run.result()

    for name, error in (("divide", "ZeroDivision"), ("continue", "cannot call"), ("later", "late")):
        (line,) = [line for line in caplog.messages if f"handler of signal {name} failed" in line]
        assert error in line


@pytest.mark.parametrize("is_async", [False, True])
@pytest.mark.parametrize("deployed", [0, 1])
@in_loop
async def test_a_handler_that_a_deploy_has_broken_is_reported(tmp_path, caplog, deployed, is_async):
    divisor = 1

    @workflow
    async def total(ctx: Context) -> int:
        seen: list[int] = []

        def note(number: int) -> None:
            seen.append(number // divisor)

        async def note_later(number: int) -> None:
            note(number)

        ctx.on_signal(add)(note_later if is_async else note)
        ctx.on_query("seen")(lambda: seen)
        await ctx.wait_for("close")
        return sum(seen)

    async with Engine.open(tmp_path / "data", workflows=[total]) as engine:
        run = await engine.signal_with_start(total, "w", add, 2)
        await run.signal(add, 3)
        assert await run.query("seen") == [2, 3]
    divisor = deployed
    async with Engine.open(tmp_path / "data", workflows=[total]) as engine:
        run = await engine.options(on_conflict="use_existing").start(total, "w")
        await run.signal("close")
        result = await run.result()

    is_reported = "w/1 replays with an error in the handler of signal add" in caplog.text
    assert (result, is_reported) == ((5, False) if deployed else (0, True))


def test_an_engine_reports_a_failed_handler_once_for_each_run():
    loads = []

    @workflow
    async def ratio(ctx: Context) -> None:
        loads.append(ctx.info.id)
        ctx.on_signal(add)(lambda number: 1 // number)
        await ctx.wait_for("close")

    async def warnings_after(sim: Simulator, *numbers: int) -> int:
        for number in numbers:
            for name in "ab":
                await sim.engine.get(ratio, name).signal(add, number)
            await sim.advance("1d")
        return sum("replays with an error" in line for line in sim.world.log)

    async def scenario(sim: Simulator) -> None:
        for name in "ab":
            await sim.engine.start(ratio, name)
        assert await warnings_after(sim, 0, 1, 1) == 0
        await sim.crash()
        assert await warnings_after(sim, 1, 1, 1) == 2
        assert loads.count("a") >= 6

    Simulator([ratio]).run(scenario)


@workflow
async def books(ctx: Context) -> None:
    is_confirmed = False

    @ctx.on_signal("book")
    async def _book(number: int) -> None:
        await ctx.step(save, number)
        try:
            await ctx.wait_for("never")
        finally:
            await ctx.condition(lambda: is_confirmed)
            await ctx.step(save, -number)

    @ctx.on_signal("confirm")
    def _confirm() -> None:
        nonlocal is_confirmed
        is_confirmed = True

    await ctx.condition(lambda: False)


def test_a_cancelled_run_starts_no_async_handler_while_it_cleans_up() -> None:
    sim = Simulator([books])
    saved = sim.stub(save, lambda number: number)

    async def scenario(sim: Simulator) -> None:
        run = await sim.engine.start(books, "w")
        await sim.advance(1)
        assert (await run.describe()).waits_for_nothing is None
        await run.signal("book", 1)
        await sim.advance(1)
        await run.cancel()
        await sim.advance(1)
        info = await run.describe()
        assert info.finishing
        assert "in _book" in info.code

        with pytest.raises(WorkflowFinished):
            await run.signal("book", 2)
        await run.signal("confirm")
        with pytest.raises(WorkflowCancelled):
            await run.result()

    sim.run(scenario)

    assert [call.args for call in saved.calls] == [(1,), (-1,)]


@workflow
async def races(ctx: Context) -> str:
    ctx.on_signal(add)(lambda number: None)
    approval, timer = ctx.wait_for("approval"), ctx.sleep(10)
    await asyncio.wait([approval, timer], return_when=asyncio.FIRST_COMPLETED)
    return "approved" if approval.done() else "late"


@in_loop
async def test_signals_for_a_handler_do_not_let_a_timer_overtake_an_earlier_signal() -> None:
    async with opened(races) as world:
        run = await world.engine.start(races, "w")
        await world.settle()
        await run.pause()
        await run.signal("approval")
        for number in range(300):  # More turns than fit between two visits of the timers.
            await run.signal(add, number)
        world.advance(60)
        await run.resume()

        assert await run.result() == "approved"
