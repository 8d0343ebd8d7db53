"""An expense waits for a decision, or expires."""

from dataclasses import dataclass

from fusee import Context, Signal, workflow


@dataclass
class Decision:
    is_approved: bool


decided = Signal[Decision]("decided")


@workflow
async def expense(ctx: Context) -> str:
    decision = await ctx.wait_for(decided, timeout="3d", default=None)
    if decision is None:
        return "expired"
    return "paid" if decision.is_approved else "rejected"


async def scenario(sim):
    run = await sim.engine.start(expense, "lunch")
    await run.signal(decided, Decision(is_approved=True))
    assert await run.result() == "paid"
    assert await sim.engine.run(expense, "forgotten") == "expired"
