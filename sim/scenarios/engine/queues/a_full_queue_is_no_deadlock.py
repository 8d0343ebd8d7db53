"""A parent that awaits a child in its own queue is no deadlock while another slot will be free."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee import Context, workflow
from sim.checkers.queues import broken_rules
from sim.harness.engine import EngineHarness
from sim.workloads.queues import JOB, NARROW

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service


@workflow(queue=NARROW)
async def parent(ctx: Context) -> int:
    return await ctx.options(queue=NARROW).child(JOB, "child", 1, [])


class SharedQueue:
    """The parent has one of two slots, and a run that sleeps has the other."""

    def workflows(self, service: Service) -> list:
        return [JOB, parent]

    async def drive(self, client: Client) -> None:
        await client.start(JOB, "sleeper", 120, [], queue=NARROW)
        await client.start(parent, "parent")
        await client.engine.get(parent, "parent").result()
        for text in broken_rules(client.ledger.facts, {}, has_workers=False):
            client.blame(text)


def play(play: EngineHarness) -> None:
    play.app(SharedQueue(), is_slow=True)
    play.live()
    play.finish()
