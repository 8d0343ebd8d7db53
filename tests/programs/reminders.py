"""A background task sends reminders while the workflow waits."""

import asyncio

from fusee import Context, workflow


async def remind(number: int) -> int:
    return number


@workflow
async def signature(ctx: Context) -> list[int]:
    sent = []

    async def keep_reminding() -> None:
        while True:
            await ctx.sleep("1d")
            sent.append(await ctx.step(remind, len(sent) + 1))

    reminders = asyncio.create_task(keep_reminding())
    await ctx.wait_for("signed")
    reminders.cancel()
    return sent


async def scenario(sim):
    run = await sim.engine.start(signature, "contract")
    await sim.advance("60h")
    await run.signal("signed")
    assert await run.result() == [1, 2]
