"""`tests.support.apps.order_worker`, whose commands also use a queue, a stream and the audit trail.

It uses only the public API of the previous release.
"""

from __future__ import annotations

import asyncio
import logging
import sys

import fusee
from fusee import Context, Engine, Queue, Stream
from tests.support.apps import order_worker

PACKING = Queue("packing", concurrency_per_key=1)
progress = Stream[str]("progress")


@fusee.step
async def pack() -> str:
    return "packed"


@fusee.workflow
async def parcel(ctx: Context) -> None:
    await progress.write(await ctx.step(pack))
    await progress.write(await ctx.wait_for(order_worker.go))


def parcels(prefix: str) -> list[str]:
    return [f"{prefix}-parcel-{number}" for number in range(order_worker.RUNS)]


async def begin(engine: Engine, prefix: str) -> None:
    await order_worker.begin(engine, prefix)
    for name in parcels(prefix):
        await engine.options(queue=PACKING.key(prefix)).start(parcel, name)
    with fusee.acting_as("operator", reason=prefix):
        await engine.queues.set(PACKING, max_waiting=100)


async def finish(engine: Engine, prefix: str) -> None:
    await order_worker.finish(engine, prefix)
    runs = [engine.get(parcel, name) for name in parcels(prefix)]
    states = [(await run.describe()).state for run in runs]
    assert states.count("queued") >= len(runs) - 1, states
    for run in runs:
        await run.signal(order_worker.go, "sent")
    for run in runs:
        assert [item.value async for item in run.read(progress)] == ["packed", "sent"]
    (queue,) = await engine.queues.list()
    assert queue.max_waiting == 100
    assert ("operator", prefix) in [(event.by, event.reason) for event in queue.control_events]


if __name__ == "__main__":
    logging.basicConfig(level=logging.INFO)
    asyncio.run(order_worker.main(*sys.argv[1:], more=[parcel], commands=(begin, finish)))
