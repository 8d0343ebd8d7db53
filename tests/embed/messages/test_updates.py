"""Updates: validation, handlers, repeated IDs, and what the end of a run does to them."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path
from typing import Any

import pytest

import fusee
from fusee import (
    Context,
    Engine,
    Query,
    Reject,
    Run,
    Signal,
    Update,
    UpdateFailed,
    UpdateRejected,
    workflow,
)
from fusee.base.limits import PAYLOAD_BYTES_MAX, UPDATES_IN_FLIGHT_MAX
from fusee.record.kinds import OpKind, Parked, Scheduled, UpdateRefused, UpdateRequested
from tests.support.aio import in_loop
from tests.support.memory_worlds import HeldLog, World, opened
from tests.support.server_mode import wrong_key_refused
from tests.support.steps import Held
from tests.support.waiting import until

add = Update[int, int]("add")
slow_add = Update[int, int]("slow_add")
misbehave = Update[str, None]("misbehave")
peek = Update[None, int]("peek")
total = Query[None, int]("total")
bonus = Signal[int]("bonus")
release = Signal[None]("release")
end = Signal[str]("end")
cleaned: list[int] = []


def double(amount: int) -> int:
    return 2 * amount


@workflow
async def account(ctx: Context, balance: int = 0) -> int:
    event = asyncio.Event()
    ctx.on_query(total)(lambda: balance)
    ctx.on_update(peek)(lambda: balance)

    @ctx.on_update(add)
    async def _add(amount: int) -> int:
        nonlocal balance
        if amount == 13:
            raise KeyError(amount)
        doubled = await ctx.step(double, amount)
        balance += doubled
        return balance

    @_add.validator
    def _check(amount: int) -> None:
        if amount <= 0:
            raise Reject("must be positive")

    @ctx.on_update(slow_add)
    async def _slow_add(amount: int) -> int:
        nonlocal balance
        try:
            await ctx.wait_for(release) if amount else await ctx.sleep("1h")
        except asyncio.CancelledError:
            await ctx.step(cleaned.append, amount)
            raise
        balance += amount
        return balance

    @ctx.on_update(misbehave)(lambda how: None).validator
    def _misbehave(how: str) -> None:
        if how == "step":
            ctx.step(double, 1)
        event.set()

    async def take_bonuses() -> None:
        nonlocal balance
        async for amount in ctx.signals(bonus):
            balance += amount

    async def spoil() -> None:
        nonlocal balance
        await event.wait()
        balance = -1

    tasks = [asyncio.create_task(take_bonuses()), asyncio.create_task(spoil())]
    how = await ctx.wait_for(end)
    tasks[0].cancel()
    if how == "raise":
        raise ValueError("no")
    return ctx.continue_as_new(balance) if how == "continue" else balance


def accepted(world: World) -> list[str]:
    return [r.target for r in world.records(Scheduled) if r.op == OpKind.UPDATE]


async def begun(world: World, call: Awaitable[Any]) -> asyncio.Future[Any]:
    task = asyncio.ensure_future(call)
    await world.settle()
    return task


def park(world: World, workflow_id: str) -> None:
    world.scheduler.parking.park(world.run_of(workflow_id))


@in_loop
async def test_an_update_returns_its_handlers_result_and_is_listed_in_the_journal() -> None:
    async with opened(account) as world:
        run = await world.engine.start(account, "a")

        results = [await run.update(add, 1), await run.update("add", 2), await run.update(peek)]

        assert results == [2, 6, 6]
        entries = [(e.name, e.input, e.outcome) for e in await run.journal() if e.kind == "update"]
        assert entries == [("add", "1", "2"), ("add", "2", "6"), ("peek", "", "6")]


@pytest.mark.stays("the log of a refused update")
@pytest.mark.parametrize(
    ("name", "value", "error", "text"),
    [
        ("add", 0, UpdateRejected, "^must be positive$"),
        ("add", "one", fusee.DecodeError, "update 'add'"),
        ("typo", 1, fusee.UnknownHandler, "known: add, misbehave, peek, slow_add"),
        ("misbehave", "step", fusee.ReadOnlyViolation, "in the validator"),
        ("misbehave", "wake", fusee.ReadOnlyViolation, "woke code"),
    ],
)
@in_loop
async def test_a_refused_update_records_nothing_and_leaves_the_run_unharmed(
    name: str, value: Any, error: type[Exception], text: str
) -> None:
    async with opened(account) as world:
        run = await world.engine.start(account, "a")
        await world.settle()
        before = list(world.log)

        with pytest.raises(error, match=text):
            await run.update(name, value, update_id="u")

        assert world.log == before
        assert await run.update(add, 1, update_id="u") == 2, "a refused ID may be used again"


@in_loop
async def test_a_handler_that_raises_fails_only_its_update() -> None:
    async with opened(account) as world:
        run = await world.engine.start(account, "a")

        with pytest.raises(UpdateFailed, match="KeyError") as raised:
            await run.update(add, 13)

        assert isinstance(raised.value.__cause__, KeyError)
        assert await run.update(add, 1) == 2


@in_loop
async def test_one_id_runs_once_while_running_after_continuing_and_after_the_end(
    caplog: pytest.LogCaptureFixture,
) -> None:
    async with opened(account, strict=False) as world:
        run = await world.engine.start(account, "a")
        calls = [await begun(world, run.update(slow_add, 5, update_id="u")) for _ in range(2)]
        assert [p.name for p in (await run.describe()).pending if p.kind == "update"] == [
            "slow_add"
        ]
        await run.signal(release)
        assert await asyncio.gather(*calls) == [5, 5]
        for how in ("continue", "continue", "return"):
            await run.signal(end, how)
            await world.settle()
            assert await run.update(slow_add, 5, update_id="u") == 5

        assert await run.update(slow_add, 6, update_id="u") == 5
        assert "came again with another name or value" in caplog.text
        assert (await run.result(), accepted(world)) == (5, ["u"])
        with pytest.raises(fusee.WorkflowFinished):
            await run.update(add, 1)


@in_loop
async def test_an_id_whose_run_was_deleted_is_refused_and_not_run_again() -> None:
    async with opened(account) as world:
        run = await world.engine.start(account, "a")
        await run.update(add, 1, update_id="u")
        await run.signal(end, "continue")
        await world.settle()
        await world.engine.delete("a", 1)

        with pytest.raises(fusee.RunNotFound, match="has handled update 'u'"):
            await world.engine.get(account, "a").update(add, 1, update_id="u")

        assert accepted(world) == ["u"]


@in_loop
async def test_a_retry_after_a_crash_at_any_point_takes_effect_once() -> None:
    async def script(world: World) -> list[int]:
        engine = world.engine.options(request_id="first")
        run, first = await engine.update_with_start(account, "a", add, 1, 10)
        second = await run.update(add, 2, update_id="second")
        await run.signal(end, "continue", signal_id="continue")
        third = await run.update(add, 3, update_id="third")
        await run.signal(end, "return", signal_id="return")
        return [first, second, third, await run.result()]

    async with opened(account) as world:
        assert await script(world) == [12, 16, 22, 22]

    for kept in range(len(world.log) + 1):
        async with opened(account, log=world.log[:kept]) as again:
            assert await script(again) == [12, 16, 22, 22]
            assert accepted(again) == ["first", "second", "third"]


@pytest.mark.stays("the writes of a held log")
@in_loop
async def test_no_result_is_returned_before_it_is_durable() -> None:
    storage = HeldLog()
    async with opened(account, storage=storage) as world:

        async def flush() -> None:
            while storage.held:
                storage.release()
                await world.settle()

        starting = await begun(world, world.engine.start(account, "a"))
        await flush()
        call = await begun(world, starting.result().update(peek))
        assert (len(accepted(world)), call.done()) == (1, False)

        await flush()

        assert await call == 0
        storage.is_instant = True


@in_loop
async def test_a_parked_run_reads_its_earlier_signals_before_an_update() -> None:
    async with opened(account) as world:
        run = await world.engine.start(account, "a")
        await world.settle()
        park(world, "a")

        *_, seen = await asyncio.gather(*(run.signal(bonus, 1) for _ in range(5)), run.update(peek))

        assert seen == 5
        assert world.records(Parked)


@in_loop
async def test_a_caller_outlasts_the_parking_of_its_run() -> None:
    async with opened(account) as world:
        run = await world.engine.start(account, "a", 7)
        call = await begun(world, run.update(slow_add, 0))
        park(world, "a")

        assert await world.finish(call) == 7


@in_loop
async def test_a_run_that_returns_waits_for_its_handlers_and_rejects_new_updates() -> None:
    async with opened(account) as world:
        run = await world.engine.start(account, "a")
        call = await begun(world, run.update(slow_add, 5))
        await run.signal(end, "return")

        with pytest.raises(UpdateRejected, match="is finishing") as raised:
            await run.update(add, 1)
        assert (raised.value.type, raised.value.run) == ("Finishing", run)
        assert (await run.describe()).status == "running"
        await run.signal(release)

        assert (await call, await run.result()) == (5, 0)


@in_loop
async def test_continue_as_new_drains_handlers_and_passes_waiting_updates_on(
    caplog: pytest.LogCaptureFixture,
) -> None:
    async with opened(account, strict=False) as world:
        run = await world.engine.start(account, "a", 7)
        running = await begun(world, run.update(slow_add, 0))
        await run.signal(end, "continue")
        waiting = await begun(world, run.update(add, 1))
        assert not waiting.done()

        assert await world.finish(asyncio.gather(running, waiting)) == [7, 9]

        assert (await world.engine.get(account, "a").describe()).ordinal == 2
        assert "while update handlers are running" in caplog.text
        assert "[handlers-at-continue]" in caplog.text


ENDS: dict[str, tuple[Callable[[Run[int]], Awaitable[object]], type[Exception], list[int]]] = {
    "failed": (lambda run: run.signal(end, "raise"), fusee.WorkflowFailed, [5]),
    "cancelled": (lambda run: run.cancel("why"), fusee.WorkflowCancelled, [5]),
    "terminated": (lambda run: run.terminate("why"), fusee.WorkflowTerminated, []),
}


@pytest.mark.parametrize("status", ENDS)
@in_loop
async def test_a_run_that_does_not_return_fails_its_running_updates(status: str) -> None:
    close, cause, cleanups = ENDS[status]
    cleaned.clear()
    async with opened(account) as world:
        run = await world.engine.start(account, "a")
        call = await begun(world, run.update(slow_add, 5, update_id="u"))

        await close(run)

        with pytest.raises(cause):
            await run.result()
        for answer in (call, run.update(slow_add, 5, update_id="u")):
            with pytest.raises(UpdateFailed) as raised:
                await answer
            assert isinstance(raised.value.__cause__, cause)
        assert cleaned == cleanups
        assert await run.query(total) == 0, "the closed run replays"


@in_loop
async def test_a_run_that_times_out_fails_its_running_updates() -> None:
    async with opened(account) as world:
        run = await world.engine.options(timeout="1m").start(account, "a")

        with pytest.raises(UpdateFailed) as raised:
            await world.finish(run.update(slow_add, 5))

        assert isinstance(raised.value.__cause__, fusee.WorkflowTimedOut)


@in_loop
async def test_updates_wait_for_a_paused_run_up_to_the_bound() -> None:
    async with opened(account) as world:
        run = await world.engine.start(account, "a", 3)
        await run.pause()
        calls = await begun(
            world, asyncio.gather(*(run.update(peek) for _ in range(UPDATES_IN_FLIGHT_MAX)))
        )

        with pytest.raises(fusee.Backlogged, match="256 updates in flight"):
            await run.update(peek)
        assert not accepted(world)
        await run.resume()

        assert await calls == [3] * UPDATES_IN_FLIGHT_MAX


@in_loop
async def test_an_update_goes_on_after_its_caller_has_timed_out() -> None:
    async with opened(account) as world:
        run = await world.engine.start(account, "a")

        with pytest.raises(TimeoutError, match="may still take effect"):
            await run.update(slow_add, 5, update_id="u", timeout=0.001)
        await world.settle()
        await run.signal(release)

        assert await run.update(slow_add, 5, update_id="u") == 5


@in_loop
async def test_an_update_waits_for_a_handler_that_is_registered_after_a_step() -> None:
    held = Held()

    @workflow
    async def late(ctx: Context) -> None:
        price = await ctx.step(held, "load")
        ctx.on_update(peek)(lambda: price)
        await ctx.wait_for(end)

    async with opened(late) as world:
        run = await world.engine.start(late, "w")
        calls = [await begun(world, run.update(name)) for name in ("typo", "peek")]
        await held.called("load")

        held.give("load", 4)

        assert await calls[1] == 4
        with pytest.raises(fusee.UnknownHandler):
            await calls[0]


@in_loop
async def test_adding_a_handler_is_safe_and_removing_a_used_one_holds_the_run() -> None:
    @workflow(name="w")
    async def without(ctx: Context) -> None:
        await ctx.wait_for(end)

    @workflow(name="w")
    async def with_handler(ctx: Context) -> None:
        ctx.on_update(peek)(lambda: 1)
        await ctx.wait_for(end)

    async with opened(without) as first:
        await first.engine.start(without, "w")
        await first.settle()
    async with opened(with_handler, log=first.log) as second:
        assert await second.engine.get("w", "w").update(peek) == 1
    async with opened(without, log=second.log) as third:
        await third.settle()

        info = await third.engine.get("w", "w").describe()

    assert info.held == "nondeterminism"
    assert "recorded update 'peek' here but the code is without a handler" in str(info.held_text)


# ---------------------------------------------------------------- with a start


@in_loop
async def test_the_first_ticket_has_both_the_start_and_its_message() -> None:
    async with opened(account) as updated:
        await updated.engine.update_with_start(account, "a", add, 1)
    async with opened(account) as signalled:
        await signalled.engine.signal_with_start(account, "a", bonus, 2)

    for world in (updated, signalled):
        async with opened(account, log=world.log[:1]) as again:
            run = again.engine.get(account, "a")
            balance = await until(partial(run.query, total))  # The update's step runs in a thread.

        assert balance == 2


@in_loop
async def test_a_rejected_first_update_leaves_the_run_and_stays_rejected() -> None:
    async with opened(account) as world:
        with pytest.raises(UpdateRejected) as raised:
            await world.engine.options(request_id="r").update_with_start(account, "a", add, 0)
        assert (raised.value.type, await raised.value.run.update(add, 1)) == ("Reject", 2)

    async with opened(account, log=world.log) as again:
        with pytest.raises(UpdateRejected, match="must be positive"):
            await again.engine.options(request_id="r").update_with_start(account, "a", add, 0)
        assert len(again.records(UpdateRequested)) == len(again.records(UpdateRefused)) == 1


@in_loop
async def test_the_policies_of_a_start_decide_which_run_gets_the_message() -> None:
    async with opened(account) as world:
        engine = world.engine.options(on_conflict="use_existing", reuse="allow")
        first = await engine.signal_with_start(account, "a", bonus, 1)
        with pytest.raises(fusee.AlreadyRunning):
            await world.engine.signal_with_start(account, "a", bonus, 100)
        once = engine.options(request_id="once")
        second, seen = await once.update_with_start(account, "a", add, 1)
        last = engine.options(request_id="last")
        await last.signal_with_start(account, "a", end, "return")

        assert (first.started_by_me, second.started_by_me) == (True, False)
        assert (seen, await first.result()) == (3, 3)
        assert (await once.update_with_start(account, "a", add, 1))[1] == 3
        assert (await last.signal_with_start(account, "a", end, "return")).ordinal == 1
        assert (await engine.signal_with_start(account, "a", bonus, 1)).ordinal == 2


@in_loop
async def test_a_bad_message_starts_no_run() -> None:
    wrong: Any = "one"
    half = "x" * (PAYLOAD_BYTES_MAX // 2)

    @workflow
    async def takes_text(ctx: Context, text: str) -> None:
        await ctx.wait_for(end)

    async with opened(account, takes_text) as world:
        with pytest.raises(fusee.EncodeError):
            await world.engine.update_with_start(account, "a", add, wrong)
        with pytest.raises(fusee.PayloadTooLarge, match="together"):
            await world.engine.signal_with_start(takes_text, "a", end, half, half)

        assert world.log == []


@in_loop
async def test_the_first_update_follows_a_run_that_continues_in_its_first_turn() -> None:
    @workflow
    async def restless(ctx: Context, hops: int) -> str:
        if hops:
            return ctx.continue_as_new(hops - 1)
        ctx.on_update(peek)(lambda: ctx.info.ordinal)
        return await ctx.wait_for(end)

    async with opened(restless) as world:
        _, ordinal = await world.engine.update_with_start(restless, "r", peek, None, 2)

        assert (ordinal, len(accepted(world))) == (3, 1)

    for kept in range(1, len(world.log) + 1):  # No caller repeats the update after these crashes.
        async with opened(restless, log=world.log[:kept]) as again:
            await again.settle()
            assert (len(accepted(again)), len(again.records(UpdateRequested))) == (1, 3)


@in_loop
async def test_a_first_update_that_is_too_large_for_the_next_runs_first_group_follows_it() -> None:
    measure = Update[str, int]("measure")
    large = "x" * (PAYLOAD_BYTES_MAX - 1_000)

    @workflow
    async def growing(ctx: Context, text: str) -> str:
        if not text:
            return ctx.continue_as_new(large)
        ctx.on_update(measure)(lambda value: len(value))  # noqa: PLW0108
        return await ctx.wait_for(end)

    async with opened(growing) as world:
        _, length = await world.engine.update_with_start(growing, "g", measure, large, "")

        assert length == len(large)


@in_loop
async def test_an_encrypted_result_is_returned_only_with_its_key(tmp_path: Path) -> None:
    pytest.importorskip("cryptography")
    old, new = b"o" * 32, b"n" * 32
    async with Engine.open(tmp_path / "data", workflows=[account], key=old) as engine:
        first = engine.options(request_id="u")
        run, result = await first.update_with_start(account, "a", add, 123_456_789)
        await run.signal(end, "return")
        assert result == await run.result() == 246_913_578

    async with Engine.open(tmp_path / "data", workflows=[account], key=[new, old]) as engine:
        assert await engine.get(account, "a").update(add, 123_456_789, update_id="u") == result
    with wrong_key_refused():
        async with Engine.open(tmp_path / "data", workflows=[account], key=new) as engine:
            await engine.get(account, "a").update(add, 123_456_789, update_id="u")


@in_loop
async def test_the_step_of_a_running_handler_delays_continue_as_new_and_does_not_fail_it() -> None:
    held = Held()

    @workflow
    async def busy(ctx: Context, is_first: bool) -> str:
        if not is_first:
            return "continued"
        ctx.on_update(peek)(lambda: ctx.step(held, "look"))
        await ctx.condition(lambda: ctx.running_updates)
        return ctx.continue_as_new(False)

    async with opened(busy, strict=False) as world:
        run = await world.engine.start(busy, "b", True)
        call = await begun(world, run.update(peek))
        await held.called("look")
        assert (await run.describe()).status == "running"

        held.give("look", 4)

        assert (await call, await run.result()) == (4, "continued")
