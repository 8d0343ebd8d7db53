import fusee
from examples.manual.python.services import charge, notify, ship
from examples.manual.python.services import charge as charge_card


# begin changing-code/before
@fusee.workflow(name="order")
async def order_1(ctx: fusee.Context, item: str) -> str:
    await ctx.step(charge, 990)
    await ctx.sleep("1d")
    return await ctx.step(ship, item)


# end changing-code/before


# begin changing-code/patch
@fusee.workflow(name="order")
async def patched(ctx: fusee.Context, item: str) -> str:
    await ctx.step(charge, 990)
    if ctx.patched("receipt"):
        await ctx.step(notify, "paid")
    await ctx.sleep("1d")
    return await ctx.step(ship, item)


# end changing-code/patch


@fusee.workflow(name="order")
async def retired(ctx: fusee.Context, item: str) -> str:
    await ctx.step(charge, 990)
    # begin changing-code/retire
    ctx.patch_retired("receipt")
    await ctx.step(notify, "paid")
    # end changing-code/retire
    await ctx.sleep("1d")
    return await ctx.step(ship, item)


# begin changing-code/version
@fusee.workflow(name="order", version="2")
async def order_2(ctx: fusee.Context, item: str) -> str:
    receipt = await ctx.step(ship, item)
    await ctx.step(charge, 990)
    return receipt


def open_engine(directory: str) -> fusee.Engine:
    return fusee.Engine.open(directory, workflows=[order_1, order_2], deploy_check=True)


# end changing-code/version


@fusee.workflow(name="order")
async def renamed(ctx: fusee.Context, item: str) -> str:
    # begin changing-code/rename
    await ctx.step("charge", charge_card, 990)
    # end changing-code/rename
    await ctx.sleep("1d")
    return await ctx.step(ship, item)
