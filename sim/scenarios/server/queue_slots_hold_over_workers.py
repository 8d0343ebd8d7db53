"""Two workers share the slots of a queue, even if an admission is lost with one (QU-11)."""

from __future__ import annotations

import asyncio
from itertools import count
from typing import TYPE_CHECKING, Any

import fusee
from fusee import Context, Queue
from fusee.base.checksum import shard_of
from fusee.base.limits import SHARD_COUNT
from sim.checkers.queues import broken_rules
from sim.harness.server import ServerHarness
from sim.scenarios import ScenarioFailed

if TYPE_CHECKING:
    from fusee.sdk.workflow import Workflow
    from sim.checkers.ledger import Ledger
    from sim.workloads.interpreter import Service


class QueuedHarness(ServerHarness):
    """Each run has one slow step, in a queue that has one slot."""

    def make_workflows(self, service: Service, ledger: Ledger) -> list[Workflow[Any, Any]]:
        async def charge() -> None:
            service.call(ends=False)
            await asyncio.sleep(0.1)

        @fusee.workflow(queue=Queue("one", concurrency=1))
        async def perform(ctx: Context, program: list[Any]) -> list[str]:
            await ctx.step(charge)
            return []

        return [perform]


def play(play: QueuedHarness) -> None:
    async def story() -> None:
        first, second = await play.settle()
        await play.start_on(first, [])
        waiting = next(f"w{n}" for n in count() if shard_of(f"w{n}", SHARD_COUNT) in second.shards)
        await play.start(play.group.client, waiting, [])
        play.cut(second)
        try:
            await asyncio.wait_for(play.result(play.group.client, waiting), 60)
        except TimeoutError:
            raise ScenarioFailed("the run was not admitted on its next worker") from None
        play.mend()
        for text in broken_rules(play.group.ledger.facts, {}, has_workers=True):
            raise ScenarioFailed(text)

    play.run(story())
