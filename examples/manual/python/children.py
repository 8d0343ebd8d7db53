import fusee
from examples.manual.python.messages import approved, expense
from examples.manual.python.services import ship
from examples.manual.python.timers import trial


# begin children/call
@fusee.workflow
async def parcel(ctx: fusee.Context, item: str) -> str:
    return await ctx.step(ship, item)


@fusee.workflow
async def order(ctx: fusee.Context, item: str) -> str:
    return await ctx.child(parcel, f"{ctx.info.id}-parcel", item)


# end children/call


# begin children/many
@fusee.workflow
async def large_order(ctx: fusee.Context, items: list[str]) -> list[str]:
    parcels = [ctx.child(parcel, f"{ctx.info.id}-{n}", item) for n, item in enumerate(items)]
    notes: list[str] = []
    for child in parcels:
        try:
            notes.append(await child)
        except fusee.WorkflowFailed:
            notes.append("failed")
    return notes


# end children/many


# begin children/signal
@fusee.workflow
async def trip(ctx: fusee.Context) -> str:
    child = ctx.child(expense, f"{ctx.info.id}-expense")
    await child.signal(approved, True)
    return await child


# end children/signal


# begin children/abandon
@fusee.workflow
async def register(ctx: fusee.Context) -> None:
    detached = ctx.options(close_policy="abandon", on_cancel="abandon")
    await detached.child(trial, f"{ctx.info.id}-trial").started()


# end children/abandon


# begin children/external
@fusee.workflow
async def audit(ctx: fusee.Context, expense_id: str) -> None:
    await ctx.external(expense_id).signal(approved, False)


# end children/external
