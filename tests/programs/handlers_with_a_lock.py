"""Handlers that call steps take turns, and the workflow waits for them."""

import asyncio

from fusee import Context, Signal, workflow


async def allocate(job: str, used: int) -> int:
    await asyncio.sleep(1)
    return used + 1


assign = Signal[str]("assign")


@workflow
async def cluster(ctx: Context) -> dict[str, int]:
    nodes: dict[str, int] = {}
    lock = asyncio.Lock()

    @ctx.on_signal(assign)
    async def on_assign(job: str) -> None:
        async with lock:
            nodes[job] = await ctx.step(allocate, job, len(nodes))

    await ctx.wait_for("shut down")
    await ctx.condition(lambda: not ctx.running_signal_handlers)
    return nodes


async def scenario(sim):
    run = await sim.engine.start(cluster, "cluster-1")
    for job in ("build", "test"):
        await run.signal(assign, job)
    await run.signal("shut down")
    assert await run.result() == {"build": 1, "test": 2}
