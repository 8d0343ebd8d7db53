# begin quickstart/program
import asyncio

import fusee


async def charge(cents: int) -> str:
    print("charging", cents, flush=True)
    return "payment-1"


async def ship(payment: str) -> str:
    return f"shipped, paid by {payment}"


# begin replay/workflow
@fusee.workflow
async def checkout(ctx: fusee.Context, cents: int) -> str:
    payment = await ctx.step(charge, cents)
    await ctx.sleep("5s")
    return await ctx.step(ship, payment)


# end replay/workflow


async def main() -> None:
    async with fusee.Engine.open("data", workflows=[checkout]) as engine:
        print(await engine.options(request_id="click-1").run(checkout, "order-1", 990))


if __name__ == "__main__":
    asyncio.run(main())
# end quickstart/program
