"""A signal moves the time at which the workflow wakes."""

from datetime import timedelta

from fusee import Context, Signal, workflow

postpone = Signal[int]("postpone")


@workflow
async def alarm(ctx: Context) -> int:
    began = ctx.now()
    due = began + timedelta(hours=1)
    while hours := await ctx.wait_for(postpone, timeout=due - ctx.now(), default=0):
        due += timedelta(hours=hours)
    return round((ctx.now() - began) / timedelta(hours=1))


async def scenario(sim):
    run = await sim.engine.start(alarm, "alarm-1")
    await run.signal(postpone, 2)
    assert await run.result() == 3
