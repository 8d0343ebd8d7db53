"""`run.retry()`: a failed or held run continues, with its keys and without repeating a step."""

from __future__ import annotations

import asyncio

import pytest

from fusee import Context, ResetRefused, Retry, WorkflowFailed, workflow
from tests.support.aio import in_loop
from tests.support.fakes.payments import Bank, review
from tests.support.memory_worlds import opened


def checkout_of(bank: Bank):
    @workflow
    async def checkout(ctx: Context) -> list[str]:
        reserved = await ctx.step("reserve", bank.call, "reserve", 1)
        charged = await ctx.step("charge", bank.call, "charge", bank.amount)
        return [reserved, charged, await ctx.step("ship", bank.call, "ship", bank.amount)]

    return checkout


async def failed(world, definition, workflow_id="o"):
    run = await world.engine.start(definition, workflow_id)
    with pytest.raises(WorkflowFailed):
        await world.finish(run.result())
    return run


@in_loop
async def test_the_failed_step_runs_again_with_its_key_and_its_recorded_input():
    bank = Bank(down={"charge"})
    checkout = checkout_of(bank)
    async with opened(checkout) as world:
        run = await failed(world, checkout)
        bank.down, bank.amount = set(), 99

        again = await run.retry()

        assert await world.finish(again.result()) == ["reserve 1", "charge 10", "ship 99"]
        assert bank.keys == ["o/1/1", "o/1/2", "o/1/2", "o/1/3"]
        assert await run.result() == await again.result()
        assert (await run.describe()).status == "failed"
        info = await again.describe()
        assert (info.ordinal, info.is_retry, info.key_ordinals) == (2, True, [(1, 1)])


@in_loop
async def test_every_further_retry_keeps_the_keys_of_the_first_run():
    bank = Bank(down={"charge", "ship"})
    checkout = checkout_of(bank)
    async with opened(checkout) as world:
        run = await failed(world, checkout)
        bank.down = {"ship"}
        with pytest.raises(WorkflowFailed, match="ship is down"):
            await world.finish((await run.retry()).result())
        bank.down, bank.amount = set(), 99

        third = await run.retry()

        assert await world.finish(third.result()) == ["reserve 1", "charge 10", "ship 10"]
        assert (third.ordinal, bank.keys[2:]) == (3, ["o/1/2", "o/1/3", "o/1/3"])


@in_loop
async def test_the_attempts_of_a_step_begin_again():
    bank = Bank(down={"charge"})

    @workflow
    async def pay(ctx: Context) -> str:
        try:
            return await ctx.options(retry=Retry(2)).step(bank.call, "charge", 1)
        finally:
            ctx.now()

    async with opened(pay) as world:
        run = await failed(world, pay)

        with pytest.raises(WorkflowFailed, match="failed 2 times"):
            await world.finish((await run.retry()).result())

        assert bank.attempts == [1, 2, 1, 2]


@in_loop
async def test_corrected_code_continues_where_the_bug_was_and_its_timer_starts_then():
    bank, bugs = Bank(), [KeyError("total")]

    @workflow
    async def pay(ctx: Context) -> bool:
        await ctx.step(bank.call, "charge", 1)
        approved = await ctx.wait_for(review, timeout="1m")
        if bugs:
            raise bugs[0]
        await ctx.sleep("1h")
        return approved

    async with opened(pay) as world:
        run = await world.engine.start(pay, "o")
        await run.signal(review, True)
        await world.settle()
        world.advance(86_400)
        bugs.clear()
        retried_us = world.clock.now_us

        assert await world.finish((await run.retry()).result()) is True
        assert bank.keys == ["o/1/1"]
        assert world.clock.now_us - retried_us >= 3_600_000_000


@in_loop
async def test_siblings_that_a_task_group_cancelled_run_again_and_finished_ones_do_not():
    bank, slow_calls = Bank(down={"charge"}), []

    async def slow() -> str:
        slow_calls.append(1)
        if bank.down:
            await asyncio.Event().wait()
        return "slow"

    @workflow
    async def pay(ctx: Context) -> list[str]:
        async def wait(op) -> str:
            return await op

        async with asyncio.TaskGroup() as group:
            ops = ctx.step(slow), ctx.step(bank.call, "ok", 1), ctx.step(bank.call, "charge", 2)
            tasks = [group.create_task(wait(op)) for op in ops]
        return [task.result() for task in tasks]

    async with opened(pay) as world:
        run = await failed(world, pay)
        bank.down = set()

        assert await world.finish((await run.retry()).result()) == ["slow", "ok 1", "charge 2"]
        assert (bank.keys, len(slow_calls)) == (["o/1/2", "o/1/3", "o/1/3"], 2)


@in_loop
async def test_a_failure_that_was_compensated_is_not_taken_back():
    bank = Bank(down={"charge"})

    @workflow
    async def saga(ctx: Context) -> None:
        await ctx.step(bank.call, "reserve", 1)
        try:
            await ctx.step(bank.call, "charge", 1)
        except ConnectionError:
            await ctx.step(bank.call, "release", 1)
            raise

    async with opened(saga) as world:
        run = await failed(world, saga)
        bank.down = set()

        with pytest.raises(WorkflowFailed, match="charge is down"):
            await world.finish((await run.retry()).result())

        assert bank.keys == ["o/1/1", "o/1/2", "o/1/3"]


@in_loop
async def test_a_held_run_is_loaded_again_as_the_same_run():
    bank, bugs = Bank(), [KeyError("total")]

    @workflow(hold_on=(KeyError,))
    async def pay(ctx: Context) -> str:
        charged = await ctx.step(bank.call, "charge", 1)
        if bugs:
            raise bugs[0]
        return charged

    async with opened(pay) as world:
        run = await world.engine.start(pay, "o")
        await world.settle()
        assert (await (await run.retry()).describe()).held == "hold_on:KeyError"
        bugs.clear()

        again = await run.retry()

        assert (again.ordinal, await again.result(), bank.keys) == (1, "charge 1", ["o/1/1"])


@in_loop
async def test_a_step_whose_failure_holds_the_run_runs_again_and_waiters_get_the_result():
    bank = Bank(down={"charge"})

    @workflow(hold_on=(ConnectionError,))
    async def pay(ctx: Context) -> str:
        return await ctx.step(bank.call, "charge", 1)

    async with opened(pay) as world:
        run = await world.engine.start(pay, "o")
        waiter = asyncio.ensure_future(run.result())
        await world.settle()
        bank.down = set()

        await run.retry()

        assert (await waiter, bank.keys) == ("charge 1", ["o/1/1", "o/1/1"])


@in_loop
async def test_a_completion_gets_a_new_token_and_therefore_a_new_key():
    bank = Bank()

    async def ask(completion) -> None:
        await bank.call(completion.token, 0)

    @workflow
    async def approve(ctx: Context) -> str:
        return await ctx.await_completion("approval", str, ask)

    async with opened(approve) as world:
        run = await world.engine.start(approve, "o")
        await world.settle()
        await world.engine.fail(bank.inputs["o/1/1"][0], ValueError("no"))
        await world.settle()

        await run.retry()
        await world.settle()
        await world.engine.complete(bank.inputs["o/2/1"][0], "yes")

        assert await world.finish(run.result()) == "yes"


@in_loop
async def test_a_parent_gets_the_result_of_its_retried_child():
    bank = Bank(down={"charge"})
    checkout = checkout_of(bank)

    @workflow
    async def parent(ctx: Context) -> list[str]:
        return await ctx.child(checkout, "child")

    async with opened(parent, checkout) as world:
        run = await failed(world, parent)
        bank.down = set()
        await world.engine.get(checkout, "child").retry()

        assert (await world.finish((await run.retry()).result()))[1] == "charge 10"
        assert bank.keys == ["child/1/1", "child/1/2", "child/1/2", "child/1/3"]


@in_loop
async def test_only_the_newest_run_of_an_id_is_retried_and_only_if_it_has_failed():
    bank = Bank(down={"charge"})
    checkout = checkout_of(bank)
    async with opened(checkout) as world:
        first = await failed(world, checkout)
        bank.down = set()
        second = await world.engine.options(reuse="allow").start(checkout, "o")
        await world.finish(second.result())
        tickets = len(world.log)

        with pytest.raises(ResetRefused, match="o/1 is followed by run 2"):
            await first.retry()
        with pytest.raises(ResetRefused, match="has ended as completed"):
            await second.retry()

        assert len(world.log) == tickets
        with pytest.raises(WorkflowFailed):
            await first.result()
