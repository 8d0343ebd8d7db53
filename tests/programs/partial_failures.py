"""A batch reports each item's error, and goes on with the others."""

import asyncio

from fusee import Context, workflow


async def parse(row: str) -> int:
    return int(row)


@workflow
async def import_rows(ctx: Context, rows: list[str]) -> tuple[int, int]:
    ends = await asyncio.gather(*(ctx.step(parse, row) for row in rows), return_exceptions=True)
    numbers = [end for end in ends if isinstance(end, int)]
    return sum(numbers), len(ends) - len(numbers)


async def scenario(sim):
    assert await sim.engine.run(import_rows, "import-1", ["1", "two", "3"]) == (4, 1)
