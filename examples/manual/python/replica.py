# begin replicas/program
import asyncio
import signal

import fusee

approved = fusee.Signal[bool]("approved")


async def charge(cents: int) -> str:
    print("charging", cents, flush=True)
    return "payment-1"


@fusee.workflow
async def checkout(ctx: fusee.Context) -> str:
    payment = await ctx.step("charge", charge, 990)
    return payment if await ctx.wait_for(approved) else "rejected"


async def main() -> None:
    stop = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
    async with fusee.Engine.open(workflows=[checkout], on_stop="exit"):
        await stop.wait()  # A real application serves its requests here.


if __name__ == "__main__":
    asyncio.run(main())
# end replicas/program
