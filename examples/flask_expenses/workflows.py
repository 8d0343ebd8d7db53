"""An expense claim waits for a decision, and is paid if that is an approval."""

from dataclasses import dataclass

import fusee
from fusee import Context, Retry, Signal, workflow

decision = Signal[bool]("decision")


@dataclass(frozen=True)
class Claim:
    employee: str
    cents: int


@fusee.step(retry=Retry(5, max="1m"))
def pay(claim: Claim) -> str:
    """Stand in for a bank transfer. A real one would send the key along, to be made only once."""
    return f"paid {claim.cents} cents to {claim.employee}, reference {fusee.current_step().key}"


@workflow(retention="365d")
async def expense(ctx: Context, claim: Claim) -> str:
    if await ctx.wait_for(decision, timeout="14d", default=False):
        return await ctx.step(pay, claim)
    return "declined"
