"""A job is polled until it is ready."""

from fusee import Context, step, workflow


@step(read_only=True)
async def status_of(job: str, polls: int) -> str:
    return "done" if polls >= 3 else "running"


@workflow
async def await_job(ctx: Context, job: str) -> int:
    polls = 1
    while await ctx.step(status_of, job, polls) != "done":
        polls += 1
        await ctx.sleep("1m")
    return polls


async def scenario(sim):
    assert await sim.engine.run(await_job, "export", "job-7") == 3
