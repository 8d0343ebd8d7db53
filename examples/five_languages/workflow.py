"""Pass a parcel through a step in each language. Every step changes it in the same way."""

from dataclasses import dataclass
from datetime import datetime, timedelta
from decimal import Decimal

import fusee


@dataclass
class Parcel:
    """Four values that plain JSON libraries tend to round or to write differently."""

    serial: int
    value: Decimal
    due: datetime
    seal: bytes


@fusee.step
def stamp(parcel: Parcel) -> Parcel:
    return Parcel(
        serial=parcel.serial * 3,
        value=parcel.value + Decimal("0.10"),
        due=parcel.due + timedelta(days=1, milliseconds=1),
        seal=parcel.seal[::-1] + b"P",
    )


REMOTE_STEPS = {
    language: fusee.remote_step[Parcel, Parcel]("stamp", pool=language)
    for language in ("typescript", "go", "java", "rust")
}


@fusee.workflow
async def relay(ctx: fusee.Context, parcel: Parcel) -> dict[str, Parcel]:
    """Return the parcel as each language has left it."""
    parcel = await ctx.step(stamp, parcel)
    route = {"python": parcel}
    for language, step in REMOTE_STEPS.items():
        route[language] = parcel = await ctx.step(step, parcel)
    return route
