"""Retries and resets in the simulator, with crashes and evictions."""

from __future__ import annotations

import pytest

from fusee import Context, WorkflowFailed, workflow
from fusee.testing import Faults, Simulator


async def reserve() -> str:
    raise AssertionError("stubbed")


async def charge(amount: int) -> str:
    raise AssertionError("stubbed")


@workflow
async def checkout(ctx: Context) -> list[str]:
    reserved = await ctx.step(reserve)
    await ctx.sleep("1h")
    amount = ctx.rng.randrange(1_000) if ctx.patched("lottery") else 0
    return [reserved, await ctx.step(charge, amount)]


@pytest.mark.parametrize("seed", range(12))
def test_a_retry_keeps_the_key_and_a_reset_changes_it(seed):
    sim = Simulator([checkout], seed=seed, faults=Faults(crash=0.1, evict=0.3))
    is_down = [True]

    def pay(amount: int) -> str:
        if is_down:
            raise ConnectionError("down")
        return "paid"

    reserved, charged = sim.stub(reserve, lambda: "reserved"), sim.stub(charge, pay)

    async def scenario(sim: Simulator) -> None:
        run = await sim.engine.start(checkout, "o")
        with pytest.raises(WorkflowFailed):
            await run.result()
        is_down.clear()
        retried = await run.retry()
        assert await retried.result() == ["reserved", "paid"]
        assert {call.key for call in charged.calls} == {"o/1/4"}
        again = await retried.reset(to=2, repeat_effects=True)
        assert (again.ordinal, await again.result()) == (3, ["reserved", "paid"])

    sim.run(scenario)

    assert {call.key for call in reserved.calls} == {"o/1/1"}
    assert {call.key for call in charged.calls} == {"o/1/4", "o/3/4"}
