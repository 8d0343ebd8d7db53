from datetime import datetime, timedelta

import fusee
from examples.manual.python.services import notify, price


# begin timers/sleep
@fusee.workflow
async def trial(ctx: fusee.Context) -> None:
    await ctx.step(notify, "welcome")
    await ctx.sleep("14d")
    await ctx.step(notify, "your trial has ended")


# end timers/sleep


# begin timers/until
@fusee.workflow
async def reminder(ctx: fusee.Context, appointment: datetime) -> None:
    await ctx.sleep_until(appointment - timedelta(hours=1))
    await ctx.step(notify, "see you in an hour")


# end timers/until


# begin timers/poll
@fusee.workflow
async def bargain(ctx: fusee.Context, item: str) -> bool:
    deadline = ctx.now() + timedelta(days=1)
    while ctx.now() < deadline:
        if await ctx.step(price, item) < 400:
            return True
        await ctx.sleep("1h")
    return False


# end timers/poll


async def start_later(engine: fusee.Engine) -> None:
    # begin timers/delay
    await engine.options(delay="2h").start(trial, "trial-1")
    # end timers/delay


async def start_with_limit(engine: fusee.Engine) -> None:
    # begin timers/timeout
    await engine.options(timeout="6h").start(bargain, "bargain-1", "coffee")
    # end timers/timeout
