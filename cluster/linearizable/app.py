"""The workflows under test. checker/model.go states what their calls must return."""

from __future__ import annotations

from examples.checkout.shop import checkout
from fusee import Context, Query, Signal, Update, workflow

CHANGES_PER_RUN = 10
"""Few enough that many calls meet a run while it continues as new."""

Answer = tuple[bool, int, int]
"""Whether the call has changed the cell, and the cell's value and version afterwards."""

read = Query[None, Answer]("read")
write = Update[int, Answer]("write")
swap = Update[tuple[int, int], Answer]("swap")
add = Signal[int]("add")


@workflow
async def cell(ctx: Context, value: int = 0, version: int = 0) -> object:
    """Keep a number, and count its changes."""
    last_version = version + CHANGES_PER_RUN

    def look() -> Answer:
        return False, value, version

    def store(new: int) -> Answer:
        nonlocal value, version
        value, version = new, version + 1
        return True, value, version

    def store_if(pair: tuple[int, int]) -> Answer:
        expected, new = pair
        return store(new) if value == expected else look()

    def increase(amount: int) -> None:
        store(value + amount)

    ctx.on_query(read)(look)
    ctx.on_update(write)(store)
    ctx.on_update(swap)(store_if)
    ctx.on_signal(add)(increase)
    await ctx.condition(lambda: version >= last_version)
    ctx.defer_updates()
    await ctx.condition(lambda: not ctx.running_updates)
    return ctx.continue_as_new(value, version)


@workflow
async def claim(ctx: Context, claimant: int) -> Answer:
    """Name the start that has won this run's ID, in the form of a read."""
    return False, claimant, 1


WORKFLOWS = [cell, claim, checkout]
