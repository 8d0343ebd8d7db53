"""Steps run side by side, and their results are joined."""

import asyncio

from fusee import Context, workflow


async def count_words(page: str) -> int:
    return len(page.split())


@workflow
async def count(ctx: Context, pages: list[str]) -> int:
    return sum(await asyncio.gather(*(ctx.step(count_words, page) for page in pages)))


async def scenario(sim):
    assert await sim.engine.run(count, "book", ["a b", "c", "d e f"]) == 6
