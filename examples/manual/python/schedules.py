from datetime import datetime

import fusee
from examples.manual.python.services import notify


# begin schedules/time
@fusee.workflow
async def summary(ctx: fusee.Context, region: str) -> None:
    when = ctx.schedule.scheduled_at if ctx.schedule else ctx.now()
    await ctx.step(notify, f"sales in {region} up to {when.date()}")


# end schedules/time


async def nightly(engine: fusee.Engine) -> None:
    # begin schedules/cron
    await engine.schedules.put("nightly", fusee.Cron("30 2 * * *", "Europe/Berlin"), summary, "eu")
    # end schedules/cron


async def hourly(engine: fusee.Engine) -> None:
    # begin schedules/interval
    schedules = engine.schedules.options(overlap="buffer_all")
    await schedules.put("hourly", fusee.Every("1h"), summary, "us")
    # end schedules/interval


async def trigger(engine: fusee.Engine) -> None:
    # begin schedules/trigger
    await engine.schedules.trigger("nightly")
    # end schedules/trigger


async def backfill(engine: fusee.Engine, first: datetime, last: datetime) -> None:
    # begin schedules/backfill
    await engine.schedules.backfill("nightly", first, last)
    # end schedules/backfill


async def stop(engine: fusee.Engine) -> None:
    # begin schedules/stop
    await engine.schedules.pause("nightly")
    await engine.schedules.delete("hourly")
    # end schedules/stop
