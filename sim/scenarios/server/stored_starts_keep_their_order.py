"""The stored starts of one key run in their order, on two workers and after a crash (SQ-7)."""

from __future__ import annotations

from itertools import count
from typing import TYPE_CHECKING, Any, Final

from fusee import Context, Engine, Queue, workflow
from fusee.base.checksum import shard_of
from fusee.base.limits import SHARD_COUNT
from sim.harness.server import ServerHarness

if TYPE_CHECKING:
    from fusee.sdk.workflow import Workflow
    from sim.checkers.ledger import Ledger
    from sim.workloads.interpreter import Service

_NAMES = (f"order-{number}" for number in count())
IDS: Final = [next(one for one in _NAMES if shard_of(one, SHARD_COUNT) == n) for n in (0, 63) * 4]
"""They alternate between two shards, so sending them shard by shard would reorder them."""


@workflow(queue=Queue("in order", concurrency=1))
async def stamp(ctx: Context) -> float:
    """Return the time of the run."""
    await ctx.sleep(0.05)
    return ctx.now().timestamp()


class QueuedHarness(ServerHarness):
    """All runs are in a queue that has one slot."""

    def make_workflows(self, service: Service, ledger: Ledger) -> list[Workflow[Any, Any]]:
        return [stamp]


async def _store(engine: Engine) -> None:
    for workflow_id in IDS:
        await engine.options(wait_for_worker=False).start(stamp, workflow_id)


async def _times(engine: Engine) -> list[float]:
    return [await engine.get(stamp, workflow_id).result() for workflow_id in IDS]


def play(play: QueuedHarness) -> None:
    async def story() -> None:
        server = play.group.machines[0].slot
        play.group.worker_network.change({(one.slot, server) for one in await play.settle()})
        await play.group.client.call(_store)
        await play.sleep(1.0)
        play.group.world.crash()
        await play.sleep(0.1)
        play.mend()
        times = await play.group.client.call(_times)
        play.expect(times == sorted(times), f"the runs have ended at {times}")

    play.run(story())
