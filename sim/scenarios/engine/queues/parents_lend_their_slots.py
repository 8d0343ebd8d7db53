"""Parents that fill their queue lend their slots to one child at a time, across a crash (QU-17)."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.checkers.queues import broken_rules
from sim.harness.engine import EngineHarness
from sim.workloads.queues import JOB, NARROW

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service


class FullOfParents:
    """Three parents each await two children in their own queue, which has two slots."""

    def workflows(self, service: Service) -> list:
        return [JOB]

    async def drive(self, client: Client) -> None:
        for number in range(3):
            await client.start(JOB, f"p{number}", 10, ["nest-narrow"], queue=NARROW)
        if client.life == 1:
            await client.engine.get(JOB, "p0").result()
            client.die()
        for number in range(3):
            await client.engine.get(JOB, f"p{number}").result()
        for text in broken_rules(client.ledger.facts, {}, has_workers=False):
            client.blame(text)


def play(play: EngineHarness) -> None:
    play.app(FullOfParents(), is_slow=True)
    play.live()
    play.finish()
