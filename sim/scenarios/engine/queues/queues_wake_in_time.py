"""A queue wakes for runs that join late, and for a backlog that only the store has (QU-3)."""

from __future__ import annotations

from typing import TYPE_CHECKING

import fusee
from fusee import Context, Queue
from sim.checkers.queues import broken_rules
from sim.harness.engine import EngineHarness
from sim.workloads.queues import JOB, NARROW

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service

HOURLY = Queue("hourly", rate=1, per="1h")


@fusee.workflow(queue=HOURLY)
async def paced(ctx: Context) -> None:
    await ctx.sleep(1)


class Backlog:
    """The engine closes while runs wait for the rate, and none has a slot."""

    def workflows(self, service: Service) -> list:
        return [paced, JOB]

    async def drive(self, client: Client) -> None:
        if client.life == 1:
            for name in "abc":
                await client.start(paced, name)
            await client.engine.get(paced, "a").result()
            await client.engine.queues.pause(HOURLY)  # Its timer is still armed.
            await client.start(JOB, "late", 1, [], queue=NARROW, delay="10m")
            await client.engine.get(JOB, "late").result()
            await client.engine.queues.resume(HOURLY)
            await client.start(JOB, "long", 600, [], queue=NARROW)
            await client.engine.get(JOB, "long").result()
            return
        await client.engine.get(paced, "c").result()
        await client.engine.queues.set(NARROW, concurrency=1)
        await client.start(JOB, "blocker", 60, [], queue=NARROW)
        reset = await client.engine.get(JOB, "late").reset(to=2)
        await reset.result()
        for text in broken_rules(client.ledger.facts, {}, has_workers=False):
            client.blame(text)


def play(play: EngineHarness) -> None:
    play.app(Backlog(), is_slow=True)
    play.live()
    play.finish()
