"""A workflow writes its progress to a stream."""

from fusee import Context, Stream, workflow

progress = Stream[int]("progress")


async def convert(page: int) -> None:
    pass


@workflow
async def conversion(ctx: Context, pages: int) -> None:
    for page in range(1, pages + 1):
        await ctx.step(convert, page)
        await progress.write(100 * page // pages)


async def scenario(sim):
    run = await sim.engine.start(conversion, "report", 4)
    assert [item.value async for item in run.read(progress, restarts=False)] == [25, 50, 75, 100]
