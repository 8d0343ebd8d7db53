"""A parent starts a child for each item, and handles the failure of one."""

from fusee import Context, WorkflowFailed, workflow


@workflow
async def ship(ctx: Context, item: str) -> str:
    if item == "piano":
        raise ValueError("too heavy")
    return f"{item} sent"


@workflow
async def order(ctx: Context, items: list[str]) -> list[str]:
    notes = []
    for parcel in [ctx.child(ship, f"{ctx.info.id}-{item}", item) for item in items]:
        try:
            notes.append(await parcel)
        except WorkflowFailed as error:
            notes.append(str(error.__cause__))
    return notes


async def scenario(sim):
    assert await sim.engine.run(order, "o1", ["tea", "piano"]) == ["tea sent", "too heavy"]
