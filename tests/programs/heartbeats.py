"""A long step resumes from its last heartbeat."""

import asyncio

from fusee import Context, Retry, current_step, step, workflow


@step(heartbeat="30s", retry=Retry(3))
async def import_pages(count: int) -> int:
    attempt = current_step()
    for page in range(attempt.details or 0, count):
        if page == 3 and attempt.attempt == 1:
            raise ConnectionError("the database went away")
        await asyncio.sleep(5)
        attempt.heartbeat(page + 1)
    return count


@workflow
async def nightly_import(ctx: Context) -> int:
    return await ctx.step(import_pages, 5)


async def scenario(sim):
    assert await sim.engine.run(nightly_import, "import-1") == 5
