"""A schedule starts a report each night."""

from datetime import date

from fusee import Context, Cron, workflow

days: set[date] = set()


async def build_report(day: date) -> None:
    days.add(day)


@workflow
async def nightly(ctx: Context) -> None:
    assert ctx.schedule is not None
    await ctx.step(build_report, ctx.schedule.local_time.date())


async def scenario(sim):
    days.clear()
    await sim.engine.schedules.put("nightly", Cron("30 2 * * *", "UTC"), nightly)
    await sim.advance("3d")
    assert len(days) == 3
