"""In a planned handover steps finish first, calls wait, and any repeated step is reported."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress

import pytest

import fusee
from fusee import Context
from fusee.sdk.workflow import Workflow
from fusee.wire.admin_messages import InterruptedStep
from sim.harness.engine_group import Group, InMemoryReplica
from tests.support.aio import in_loop, until
from tests.support.steps import Held

held = Held()


@fusee.workflow
async def two_steps(ctx: Context, name: str) -> list[str]:
    return [str(await ctx.step(held, f"{name} {number}")) for number in (1, 2)]


@asynccontextmanager
async def pair(
    *workflows: Workflow,
) -> AsyncIterator[tuple[Group, InMemoryReplica, InMemoryReplica]]:
    """Two engines, of which the first leads."""
    group = Group()
    async with group.joined(*workflows) as one, group.joined(*workflows) as two:
        group.elect(one)
        await group.settle()
        yield group, one, two


async def give(name: str, value: str) -> None:
    """Wait until a function is called, and let it return."""
    await held.called(name)
    held.give(name, value)


def ask(
    replica: InMemoryReplica, to: InMemoryReplica, grace_s: float
) -> asyncio.Future[tuple[InterruptedStep, ...]]:
    """What an operator asks of the engine that leads; gives what was cut off."""
    answered: asyncio.Future[tuple[InterruptedStep, ...]] = (
        asyncio.get_running_loop().create_future()
    )
    replica.on_asked(to.slot, grace_s, answered.set_result)
    return answered


@in_loop
async def test_running_functions_end_first_and_calls_wait_for_the_next_primary():
    async with pair(two_steps) as (group, one, two):
        run = await one.engine.start(two_steps, "a", "a")
        await held.called("a 1")

        moving = ask(one, two, grace_s=30)
        calls = [
            asyncio.ensure_future(replica.engine.start(two_steps, name, name))
            for replica, name in ((one, "here"), (two, "there"))
        ]
        await group.settle()
        assert group.primary is one
        assert not any(task.done() for task in (moving, *calls))
        held.give("a 1", "first")

        assert await moving == ()
        assert [(await call).started_by_me for call in calls] == [True, True]
        assert group.primary is two
        await give("a 2", "more")
        assert await run.result() == ["first", "more"]
        assert held.calls.count("a 1") == 1


@in_loop
async def test_a_function_that_does_not_end_is_told_and_runs_again(caplog):
    async with pair(two_steps) as (_, one, two):
        run = await one.engine.start(two_steps, "b", "b")
        await held.called("b 1")

        assert await ask(one, two, grace_s=0) == (InterruptedStep("b/1", "Held"),)

        assert "step 'Held' of run b/1 was cut off by handing over the lead" in caplog.text
        assert "b 1" in held.cancelled
        await give("b 1", "again")
        await give("b 2", "more")
        assert await run.result() == ["again", "more"]


@in_loop
async def test_a_result_that_waits_for_its_turn_is_kept():
    async with pair(two_steps) as (_, one, two):
        run = await one.engine.start(two_steps, "c", "c")
        await held.called("c 1")
        arrived = one.engine.runtime.core.table.find("c", 1)
        held.give("c 1", "kept")
        await until(lambda: arrived.inbox)

        await ask(one, two, grace_s=0)

        await give("c 2", "more")
        assert await run.result() == ["kept", "more"]
        assert held.calls.count("c 1") == 1


@in_loop
async def test_two_who_ask_share_one_handover():
    async with pair(two_steps) as (group, one, two):
        await one.engine.start(two_steps, "d", "d")
        await held.called("d 1")
        first, second = ask(one, two, grace_s=0), ask(one, two, grace_s=30)
        assert await first == await second == (InterruptedStep("d/1", "Held"),)
        assert await ask(one, two, grace_s=30) == ()
        assert group.primary is two


@in_loop
async def test_a_primary_that_closes_hands_over_first():
    async with pair(two_steps) as (group, one, two):
        group.successor = two
        await two.engine.start(two_steps, "e", "e")
        await held.called("e 1")
        closing = asyncio.ensure_future(one.engine.close(drain=60))
        await group.settle()
        assert group.primary is one
        held.give("e 1", "first")
        await closing

        assert group.primary is two
        await give("e 2", "more")
        assert await two.engine.get(two_steps, "e").result() == ["first", "more"]
        assert held.calls.count("e 1") == 1


@in_loop
async def test_closing_does_not_wait_for_the_patience_of_an_operator():
    async with pair(two_steps) as (group, one, two):
        run = await two.engine.start(two_steps, "g", "g")
        await held.called("g 1")
        moving = ask(one, two, grace_s=3600)
        await group.settle()

        await one.engine.close(drain=0)

        assert await moving == (InterruptedStep("g/1", "Held"),)
        await give("g 1", "again")
        await give("g 2", "more")
        assert await run.result() == ["again", "more"]


@pytest.mark.parametrize("has_quorum", [True, False])
@in_loop
async def test_a_primary_that_closes_alone_leaves_its_runs_as_they_are(has_quorum):
    async with pair(two_steps) as (group, one, two):
        await one.engine.start(two_steps, f"f{has_quorum}", f"f{has_quorum}")
        await held.called(f"f{has_quorum} 1")
        if not has_quorum:
            group.successor = two
            one.may_act_until_ns = 0
        await one.engine.close(drain=0)

        assert group.primary is one
        assert one.engine.runtime.core.table.find(f"f{has_quorum}", 1).is_open


@in_loop
async def test_a_handover_does_not_join_that_of_an_earlier_reign():
    called, let_go = asyncio.Event(), asyncio.Event()

    async def clings() -> None:
        called.set()
        while not let_go.is_set():
            with suppress(asyncio.CancelledError):
                await let_go.wait()

    @fusee.workflow
    async def clinging(ctx: Context) -> None:
        await ctx.step(clings)

    async with pair(clinging) as (group, one, two):
        await one.engine.start(clinging, "h")
        await called.wait()
        earlier = ask(one, two, grace_s=3600)
        await group.settle()
        group.elect(one)
        await group.settle()

        later = ask(one, two, grace_s=3600)
        let_go.set()

        assert await earlier == await later == ()
        await group.settle()
        assert group.primary is two
