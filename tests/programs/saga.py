"""After a failure, the finished steps are undone in reverse order."""

from fusee import Context, workflow


async def book(what: str) -> None:
    if what == "car":
        raise LookupError("no car is free")


async def undo(what: str) -> str:
    return f"cancelled the {what}"


@workflow
async def trip(ctx: Context) -> list[str]:
    booked = []
    try:
        for what in ("flight", "hotel", "car"):
            await ctx.step(book, what)
            booked.append(what)
    except LookupError:
        return [await ctx.step(undo, what) for what in reversed(booked)]
    return booked


async def scenario(sim):
    assert await sim.engine.run(trip, "trip-1") == ["cancelled the hotel", "cancelled the flight"]
