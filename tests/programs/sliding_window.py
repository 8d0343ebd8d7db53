"""A batch has at most three steps under way."""

import asyncio

from fusee import Context, workflow


async def resize(image: int) -> int:
    await asyncio.sleep(image % 3)
    return image * 10


@workflow
async def album(ctx: Context, images: list[int]) -> list[int]:
    return await ctx.map(resize, images, max_parallel=3)


async def scenario(sim):
    assert await sim.engine.run(album, "album-1", [1, 2, 3, 4, 5]) == [10, 20, 30, 40, 50]
