"""A queue runs one report at a time."""

from datetime import datetime, timedelta

from fusee import Context, Queue, workflow


@workflow(queue=Queue("reports", concurrency=1))
async def report(ctx: Context) -> datetime:
    await ctx.sleep("1h")
    return ctx.now()


async def scenario(sim):
    runs = [await sim.engine.start(report, name) for name in ("north", "south")]
    first, second = [await run.result() for run in runs]
    assert second - first >= timedelta(hours=1)
