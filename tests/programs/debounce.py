"""Many edits cause one run, with the last input."""

from fusee import Context, workflow


@workflow
async def reindex(ctx: Context, revision: int) -> int:
    return revision


async def scenario(sim):
    for revision in (1, 2, 3):
        run = await sim.engine.options(debounce="1h").start(reindex, "page-7", revision)
    assert await run.result() == 3
