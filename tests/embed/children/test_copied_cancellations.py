"""A reset copies the receipt of a child's cancellation, and the cancellation keeps its effect."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

import fusee
from tests.embed.children.flows import status_of, waiter
from tests.embed.children.test_children import check, error_of

if TYPE_CHECKING:
    from fusee.testing import Simulator


@fusee.workflow
async def canceller(ctx: fusee.Context, how: str) -> str:
    """Cancel a call for the run "c", start a timer in that turn, and return the outcome."""
    on_conflict = "use_existing" if how == "join" else "fail"
    child = ctx.options(on_conflict=on_conflict, reuse="allow").child(waiter, "c")
    if how == "look up":
        child = ctx.get_child(waiter, "c")
    await ctx.sleep("1s")
    child.cancel()
    await ctx.sleep("1s")
    return await error_of(child.outcome())


@fusee.workflow
async def early_canceller(ctx: fusee.Context, is_lookup: bool) -> str:
    """Cancel a call for the run "c" before its receipt arrives, and return the outcome."""
    options = ctx.options(reuse="allow")
    child = ctx.get_child(waiter, "c") if is_lookup else options.child(waiter, "c")
    child.cancel()
    await ctx.sleep("1s")
    return await error_of(child.outcome())


@pytest.mark.parametrize("new_id", [None, "fork"])
def test_a_cancelled_wait_for_a_joined_run_ends_again(new_id: str | None) -> None:
    async def scenario(sim: Simulator) -> None:
        joined = await sim.engine.start(waiter, "c")
        source = await sim.engine.start(canceller, "p", "join")
        assert await source.result() == "StepCancelled"

        run = await source.reset(to=4, new_id=new_id)
        await sim.advance("1m")

        assert await status_of(sim.engine, run.id) == "completed"
        assert await run.result() == "StepCancelled"
        assert not (await joined.describe()).cancel_requested

    check(scenario, canceller)


@pytest.mark.parametrize("new_id", [None, "fork"])
@pytest.mark.parametrize(("how", "position"), [("start", 4), ("look up", 5)])
def test_the_copy_waits_for_the_cleanup_of_a_cancelled_child(
    how: str, position: int, new_id: str | None
) -> None:
    async def scenario(sim: Simulator) -> None:
        source = await sim.engine.start(canceller, "p", how)
        await sim.advance("1m")

        run = await source.reset(to=position, new_id=new_id)

        assert await run.result() == "WorkflowCancelled"

    check(scenario, canceller)


@pytest.mark.parametrize("new_id", [None, "fork"])
def test_a_refused_start_that_was_cancelled_is_not_sent_again(new_id: str | None) -> None:
    async def scenario(sim: Simulator) -> None:
        other = await sim.engine.start(waiter, "c")
        source = await sim.engine.start(early_canceller, "p", False)
        assert await source.result() == "AlreadyRunning"
        await other.terminate()

        run = await source.reset(to=3, new_id=new_id)
        await sim.advance("1m")

        assert await status_of(sim.engine, "c") == "terminated"
        assert await run.result() == "StepCancelled"

    check(scenario, early_canceller)


def test_a_refused_look_up_that_was_cancelled_is_not_sent_again() -> None:
    async def scenario(sim: Simulator) -> None:
        source = await sim.engine.start(early_canceller, "p", True)
        assert await source.result() == "RunNotFound"
        await sim.engine.start(waiter, "c")

        run = await source.reset(to=3)
        await sim.advance("1m")

        assert await status_of(sim.engine, "p") == "completed"
        assert await run.result() == "StepCancelled"

    check(scenario, early_canceller)


def test_a_reset_before_the_cancellation_sends_the_start_again() -> None:
    async def scenario(sim: Simulator) -> None:
        other = await sim.engine.start(waiter, "c")
        source = await sim.engine.start(early_canceller, "p", False)
        assert await source.result() == "AlreadyRunning"
        await other.terminate()

        run = await source.reset(to=2, repeat_effects=True)

        assert await run.result() == "WorkflowCancelled"

    check(scenario, early_canceller)
