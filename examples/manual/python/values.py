from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from fractions import Fraction
from pathlib import Path

import fusee


# begin values/types
@dataclass
class Invoice:
    items: list[str]
    cents: int
    due: datetime


async def extend(invoice: Invoice) -> Invoice:
    return replace(invoice, cents=invoice.cents + 250, due=invoice.due + timedelta(days=7))


@fusee.workflow
async def overdue(ctx: fusee.Context, invoice: Invoice) -> Invoice:
    return await ctx.step(extend, invoice)


# end values/types


# begin values/converter
fusee.register_type(Fraction, encode=str, decode=Fraction, stored_as=str)
# end values/converter


# begin values/field
@dataclass
class Customer:
    name: str
    phone: str | None = None  # Older runs have stored no phone.


# end values/field


# begin values/large
def render(folder: str) -> str:
    path = Path(folder, "export.csv")
    path.write_text("tea,990\n" * 1_000_000)
    return str(path)


@fusee.workflow
async def export(ctx: fusee.Context, folder: str) -> str:
    return await ctx.step(render, folder)


# end values/large
