"""The sender of a signal has a newer type, with one more field."""

from dataclasses import dataclass

from fusee import Context, Signal, workflow


@dataclass
class Approval:
    by: str


@workflow
async def expense(ctx: Context) -> str:
    approval = await ctx.wait_for(Signal[Approval]("approved"))
    return f"approved by {approval.by}"


async def scenario(sim):
    run = await sim.engine.start(expense, "lunch")
    await run.signal("approved", {"by": "finance", "comment": "fine"})
    assert await run.result() == "approved by finance"
