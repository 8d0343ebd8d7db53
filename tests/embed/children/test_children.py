"""A parent starts children, talks to them and receives their ends, with and without faults."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING, Any

import pytest

import fusee
from fusee.testing import Faults, Simulator
from tests.embed.children.flows import (
    FLOWS,
    Policy,
    awaiter,
    double,
    go,
    spawner,
    status_of,
    waiter,
)

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    Scenario = Callable[[Simulator], Awaitable[None]]

FAULTS = Faults(crash=0.3, flush_fail=0.02, evict=0.5, deaths_max=6)


def check(scenario: Scenario, *workflows: fusee.Workflow[..., Any], seeds: int = 2) -> None:
    """Run a scenario without faults, and then with crashes and evictions."""
    Simulator([*FLOWS, *workflows], seed=0).run(scenario)
    for seed in range(1, seeds + 1):
        Simulator([*FLOWS, *workflows], seed=seed, faults=FAULTS).run(scenario)


def returns(parent: fusee.Workflow[[], Any], expected: object, *more: Any) -> None:
    async def scenario(sim: Simulator) -> None:
        assert await sim.engine.run(parent, "p") == expected

    check(scenario, parent, *more)


async def error_of(op: Awaitable[Any]) -> str:
    try:
        await op
    except fusee.FuseeError as error:
        return type(error).__name__
    return ""


def test_a_parent_gets_the_results_of_its_children() -> None:
    @fusee.workflow
    async def parent(ctx: fusee.Context) -> list[int]:
        first = await ctx.child(double, "c", 1)
        return await asyncio.gather(*(ctx.child(double, f"c{n}", first + n) for n in range(3)))

    returns(parent, [4, 6, 8])


def test_signals_in_the_turn_of_the_start_arrive_in_order() -> None:
    @fusee.workflow
    async def reader(ctx: fusee.Context) -> list[int]:
        return [await ctx.wait_for(go) for _ in range(3)]

    @fusee.workflow
    async def parent(ctx: fusee.Context) -> tuple[list[int], str]:
        child = ctx.child(reader, "c")
        child.signal(go, 1)
        ctx.external("c").signal(go, 2)
        child.signal(go, 3)
        return await child, await error_of(child.signal(go, 4))

    returns(parent, ([1, 2, 3], "WorkflowFinished"), reader)


def test_a_childs_exception_is_the_cause_of_the_parents_error() -> None:
    @fusee.workflow
    async def parent(ctx: fusee.Context) -> tuple[str, str]:
        child = ctx.child(waiter, "c")
        child.signal(go, -1)
        try:
            await child
        except fusee.WorkflowFailed as error:
            return str(error), repr(error.__cause__)
        return "", ""

    returns(parent, ("run c/1 failed: ValueError: negative: -1", "ValueError('negative: -1')"))


@pytest.mark.parametrize(
    ("action", "error"),
    [("cancel", fusee.WorkflowCancelled), ("terminate", fusee.WorkflowTerminated)],
)
def test_a_parked_parent_learns_that_its_child_was_stopped(action: str, error: type) -> None:
    async def scenario(sim: Simulator) -> None:
        run = await sim.engine.start(awaiter, "p", "c")
        await sim.advance("1d")
        await sim.crash()
        await getattr(sim.engine.get(waiter, "c"), action)("by hand")
        with pytest.raises(fusee.WorkflowFailed, match="by hand") as failed:
            await run.result()
        assert type(failed.value.__cause__) is error

    check(scenario)


def test_a_child_has_its_own_delay_timeout_and_memo() -> None:
    @fusee.workflow
    async def parent(ctx: fusee.Context) -> str:
        return await error_of(
            ctx.options(delay="1d", timeout="1h", memo={"a": 1}).child(waiter, "c")
        )

    async def scenario(sim: Simulator) -> None:
        began = sim.now()
        assert await sim.engine.run(parent, "p") == "WorkflowTimedOut"
        assert (sim.now() - began).total_seconds() >= 25 * 3600
        assert (await sim.engine.get(waiter, "c").describe()).memo == {"a": 1}

    check(scenario, parent)


@pytest.mark.parametrize("end", ["return", "raise", "cancel", "terminate", "timeout", "continue"])
@pytest.mark.parametrize(
    ("policy", "status"),
    [("terminate", "terminated"), ("cancel", "cancelled"), ("abandon", "running")],
)
def test_every_end_of_a_parent_applies_the_close_policy(
    end: str, policy: Policy, status: str
) -> None:
    async def scenario(sim: Simulator) -> None:
        run = await sim.engine.options(timeout="1d").start(spawner, "p", policy, 1)
        await sim.advance("1h")
        if end == "continue":
            await run.signal(go, 0)
            await sim.advance("2h")
            assert await status_of(sim.engine, "p-0") == "running"
        if end in ("cancel", "terminate"):
            await getattr(run, end)()
        elif end != "timeout":
            await run.signal(go, -1 if end == "raise" else 1)
        await sim.advance("2d")
        assert await status_of(sim.engine, "p-0") == status

    check(scenario, seeds=1)


def test_a_run_that_ends_at_once_still_starts_its_abandoned_child() -> None:
    @fusee.workflow
    async def parent(ctx: fusee.Context) -> None:
        ctx.options(close_policy="abandon").child(waiter, "c").signal(go, 5)

    async def scenario(sim: Simulator) -> None:
        await sim.engine.run(parent, "p")
        assert await sim.engine.get(waiter, "c").result() == 5

    check(scenario, parent)


def test_a_cancelled_parent_cancels_an_awaited_child_and_waits_for_its_cleanup() -> None:
    async def scenario(sim: Simulator) -> None:
        run = await sim.engine.start(awaiter, "p", "c")
        await sim.advance("1m")
        await run.cancel("why")
        await sim.advance("50m")
        assert [await status_of(sim.engine, name) for name in "pc"] == ["running", "running"]
        with pytest.raises(fusee.WorkflowCancelled):
            await run.result()
        with pytest.raises(fusee.WorkflowCancelled, match="why"):
            await sim.engine.get(waiter, "c").result()

    check(scenario)


def test_a_cancelled_parent_starts_no_step_while_it_waits_for_its_child() -> None:
    calls = []

    async def late() -> None:
        calls.append("late")

    @fusee.workflow
    async def parent(ctx: fusee.Context) -> None:
        async def background() -> None:
            await ctx.sleep("10m")
            await ctx.step(late)

        task = asyncio.create_task(background())
        await ctx.child(waiter, "c")
        await task

    async def scenario(sim: Simulator) -> None:
        run = await sim.engine.start(parent, "p")
        await sim.advance("9m 59s")
        await run.cancel()
        with pytest.raises(fusee.WorkflowCancelled):
            await run.result()
        assert calls == []

    check(scenario, parent)


def test_a_parent_parks_while_it_waits_for_a_result_and_for_a_cleanup() -> None:
    async def scenario(sim: Simulator) -> None:
        run = await sim.engine.start(awaiter, "p", "c")
        await sim.advance("1s")
        assert (await run.describe()).code is not None
        for _ in range(2):
            await sim.advance("50m")
            info = await run.describe()
            assert (info.status, info.code) == ("running", None)
            await run.cancel()

    check(scenario, seeds=0)


@pytest.mark.parametrize(
    ("on_cancel", "status"), [("wait", "cancelled"), ("try", "cancelled"), ("abandon", "running")]
)
def test_on_cancel_says_whether_to_ask_the_child_and_wait(on_cancel: Any, status: str) -> None:
    @fusee.workflow
    async def parent(ctx: fusee.Context) -> None:
        child = ctx.options(on_cancel=on_cancel, close_policy="abandon").child(waiter, "c")
        await ctx.sleep("1s")
        child.cancel()

    async def scenario(sim: Simulator) -> None:
        await sim.engine.run(parent, "p")
        assert (await status_of(sim.engine, "c") == "running") == (on_cancel != "wait")
        await sim.advance("2h")
        assert await status_of(sim.engine, "c") == status

    check(scenario, parent, seeds=1)


def test_outcome_gives_the_result_of_a_child_that_finished_despite_the_cancel() -> None:
    @fusee.workflow
    async def stubborn(ctx: fusee.Context) -> int:
        with suppress(asyncio.CancelledError):
            await ctx.wait_for(go)
        return 8

    @fusee.workflow
    async def parent(ctx: fusee.Context) -> tuple[int, str]:
        quick, slow = ctx.child(stubborn, "a"), ctx.child(waiter, "b")
        await ctx.sleep("1s")
        quick.cancel()
        slow.cancel()
        return await quick.outcome(), await error_of(slow.outcome())

    returns(parent, (8, "WorkflowCancelled"), stubborn)


def test_a_failure_in_a_task_group_cancels_the_other_children() -> None:
    @fusee.workflow
    async def parent(ctx: fusee.Context) -> None:
        async def run(name: str) -> None:
            await ctx.child(waiter, name)

        async with asyncio.TaskGroup() as group:
            for name in "abc":
                group.create_task(run(name))

    async def scenario(sim: Simulator) -> None:
        run = await sim.engine.start(parent, "p")
        await sim.advance("1m")
        await sim.engine.get(waiter, "b").signal(go, -1)
        with pytest.raises(fusee.WorkflowFailed) as failed:
            await run.result()
        assert isinstance(failed.value.__cause__, ExceptionGroup)
        (leaf,) = failed.value.__cause__.exceptions
        assert isinstance(leaf.__cause__, ValueError)
        statuses = [await status_of(sim.engine, name) for name in "abc"]
        assert statuses == ["cancelled", "failed", "cancelled"]

    check(scenario, parent)


def test_id_policies_apply_to_children() -> None:
    @fusee.workflow
    async def parent(ctx: fusee.Context) -> list[Any]:
        first = ctx.child(waiter, "w")
        refused = ctx.child(waiter, "w")
        seen: list[Any] = [await error_of(refused.started()), await error_of(refused)]
        second = ctx.options(on_conflict="terminate_existing").child(waiter, "w")
        seen.append(await error_of(first))
        third = ctx.options(on_conflict="use_existing").child(waiter, "w")
        third.signal(go, 7)
        seen += [await second, await third, await error_of(ctx.child(waiter, "w"))]
        seen.append(await ctx.options(reuse="allow").child(double, "w", 4))
        own = ctx.options(on_conflict="terminate_existing").child(waiter, "p")
        return [*seen, await error_of(own)]

    running, finished = "AlreadyRunning", "AlreadyFinished"
    returns(parent, [running, running, "WorkflowTerminated", 7, 7, finished, 8, running])


@pytest.mark.real
@pytest.mark.parametrize(("use", "reports"), [("await", 0), ("drop", 1), ("none", 1)])
def test_a_refused_start_is_logged_only_if_nobody_has_seen_it(
    use: str, reports: int, caplog: pytest.LogCaptureFixture
) -> None:
    @fusee.workflow
    async def parent(ctx: fusee.Context) -> None:
        await ctx.child(waiter, "w").started()
        refused = ctx.child(waiter, "w")
        if use == "await":
            assert await error_of(refused.started()) == "AlreadyRunning"
        elif use == "drop":
            refused.started()
        del refused
        await ctx.child(double, "later", 1)
        await ctx.child(double, "last", 1)

    with fusee.Engine.open(":memory:", workflows=[*FLOWS, parent], strict=False) as engine:
        engine.sync.run(parent, "p")

    assert caplog.text.count("never retrieved") == reports


@pytest.mark.parametrize("on_conflict", ["fail", "use_existing"])
def test_a_parent_never_stops_a_run_that_it_did_not_start(on_conflict: Any) -> None:
    @fusee.workflow
    async def parent(ctx: fusee.Context) -> None:
        ctx.options(on_conflict=on_conflict).child(waiter, "other").cancel()
        with suppress(fusee.AlreadyRunning):
            await ctx.options(on_conflict=on_conflict).child(waiter, "other").started()

    async def scenario(sim: Simulator) -> None:
        other = await sim.engine.start(waiter, "other")
        await sim.engine.run(parent, "p")
        await sim.advance("1d")
        await other.signal(go, 1)
        assert await other.result() == 1

    check(scenario, parent)


def test_a_chain_is_one_child_for_its_parent_and_for_other_waiters() -> None:
    @fusee.workflow
    async def parent(ctx: fusee.Context) -> int:
        return await ctx.options(on_conflict="use_existing").child(spawner, "c", "abandon", 0)

    async def scenario(sim: Simulator) -> None:
        runs = [await sim.engine.start(parent, name) for name in ("p", "q")]
        for value in (0, 0, 9):
            await sim.advance("5d")  # The child's first run is deleted meanwhile.
            await sim.engine.get(spawner, "c").signal(go, value)
        assert [await run.result() for run in runs] == [9, 9]

    check(scenario, parent)


@pytest.mark.parametrize("ends_after", ["1m", "3h"])
def test_the_next_run_of_a_parent_gets_the_result_of_its_child(ends_after: str) -> None:
    @fusee.workflow
    async def parent(ctx: fusee.Context, turn: int) -> tuple[int, str]:
        if turn == 0:
            ctx.child(waiter, "c")
        await ctx.sleep("1h")
        if turn < 1:
            return ctx.continue_as_new(turn + 1)
        return await ctx.get_child(waiter, "c"), await error_of(ctx.get_child(waiter, "none"))

    async def scenario(sim: Simulator) -> None:
        run = await sim.engine.start(parent, "p", 0)
        await sim.advance(ends_after)
        await sim.engine.get(waiter, "c").signal(go, 3)
        assert await run.result() == (3, "RunNotFound")

    check(scenario, parent)


def test_a_run_cancels_another_by_its_id() -> None:
    @fusee.workflow
    async def parent(ctx: fusee.Context) -> list[str]:
        await ctx.child(double, "done", 1)
        names = ("other", "other", "done", "none")
        return [await error_of(ctx.external(name).cancel("enough")) for name in names]

    async def scenario(sim: Simulator) -> None:
        other = await sim.engine.start(waiter, "other")
        assert await sim.engine.run(parent, "p") == ["", "", "WorkflowFinished", "RunNotFound"]
        with pytest.raises(fusee.WorkflowCancelled, match="enough"):
            await other.result()

    check(scenario, parent)


def test_map_keeps_the_order_of_the_items_and_its_bound() -> None:
    @fusee.workflow
    async def nap(ctx: fusee.Context, hours: int) -> int:
        await ctx.sleep(hours * 3600)
        return hours

    @fusee.workflow
    async def parent(ctx: fusee.Context) -> tuple[list[int], list[int], int]:
        began = ctx.now()
        naps = await ctx.map(nap, [4, 1, 2, 3], max_parallel=2)
        hours = (ctx.now() - began).seconds // 3600
        return naps, await ctx.map(abs, [-2, -1]), hours

    returns(parent, ([4, 1, 2, 3], [2, 1], 6), nap)


def test_the_first_error_of_a_map_cancels_the_rest() -> None:
    @fusee.workflow
    async def item(ctx: fusee.Context, n: int) -> float:
        await ctx.sleep(n * 3600 + 60)
        return 1 / n

    @fusee.workflow
    async def parent(ctx: fusee.Context) -> str:
        return await error_of(ctx.map(item, [1, 0, 2], max_parallel=2, id=lambda n: f"i{n}"))

    async def scenario(sim: Simulator) -> None:
        assert await sim.engine.run(parent, "p") == "WorkflowFailed"
        assert await status_of(sim.engine, "i1") == "cancelled"
        with pytest.raises(fusee.RunNotFound):
            await status_of(sim.engine, "i2")

    check(scenario, parent, item)


def test_bad_calls_get_typed_errors() -> None:
    @fusee.workflow
    async def parent(ctx: fusee.Context) -> int:
        bad: Any = "text"
        with pytest.raises(fusee.PayloadMismatch):
            ctx.child(double, "c", bad)
        with pytest.raises(TypeError, match="decorated"):
            ctx.child(bad, "c")
        with pytest.raises(ValueError, match="empty"):
            ctx.child(double, "", 1)
        with pytest.raises(ValueError, match="close_policy"):
            ctx.options(close_policy=bad)
        with pytest.raises(ValueError, match="max_parallel"):
            await ctx.map(double, [1], max_parallel=0)
        with pytest.raises(TypeError, match="sorted"):
            await ctx.map(double, {1})
        return ctx.journal_size()

    returns(parent, 0)


def test_an_engine_refuses_a_child_that_is_not_registered() -> None:
    @fusee.workflow
    async def unknown(ctx: fusee.Context) -> None:
        pass

    @fusee.workflow
    async def parent(ctx: fusee.Context) -> str:
        return await error_of(ctx.child(unknown, "c"))

    returns(parent, "UnknownWorkflow")


def test_children_nest_64_deep() -> None:
    @fusee.workflow
    async def nest(ctx: fusee.Context, depth: int) -> int:
        try:
            return await ctx.child(nest, f"n{depth}", depth + 1)
        except fusee.ChildLimitExceeded:
            return depth

    async def scenario(sim: Simulator) -> None:
        assert await sim.engine.run(nest, "p", 0) == 64

    check(scenario, nest, seeds=0)
