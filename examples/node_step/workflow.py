"""Bill a customer. The invoice is rendered by `worker.mjs`."""

from dataclasses import dataclass
from decimal import Decimal

import fusee


@dataclass
class Invoice:
    """What a customer owes."""

    customer: str
    locale: str
    amount: Decimal
    currency: str


progress = fusee.Stream[str]("progress")
render = fusee.remote_step[Invoice, str](
    "render", pool="node", retry=fusee.Retry(3, initial="10ms"), heartbeat="1m"
)


@fusee.workflow
async def bill(ctx: fusee.Context, invoice: Invoice) -> str:
    """Return the invoice as text in the customer's locale, or the reason why there is none."""
    try:
        return await ctx.step(render, invoice)
    except fusee.StepFailed as error:
        return f"not rendered: {error.type}: {error.message}"
