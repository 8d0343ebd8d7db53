"""Dataclasses, decimals and dates pass between steps."""

from dataclasses import dataclass, replace
from datetime import date
from decimal import Decimal

from fusee import Context, workflow


@dataclass
class Invoice:
    total: Decimal
    due: date


def add_tax(invoice: Invoice) -> Invoice:
    return replace(invoice, total=invoice.total * Decimal("1.2"))


@workflow
async def bill(ctx: Context, invoice: Invoice) -> Invoice:
    return await ctx.step(add_tax, invoice)


async def scenario(sim):
    billed = await sim.engine.run(bill, "invoice-1", Invoice(Decimal("10"), date(2030, 1, 31)))
    assert billed == Invoice(Decimal("12.0"), date(2030, 1, 31))
