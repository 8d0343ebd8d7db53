"""The bounds, the order and the rate of a queue hold although the process crashes (QU-3)."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee import Queue
from sim.checkers.queues import broken_rules
from sim.harness.engine import EngineHarness
from sim.workloads.queues import JOB, KEYED, NARROW, PACED

if TYPE_CHECKING:
    from sim.harness.apps import Client, Service


class Backlog:
    """One key has a backlog in each queue. Another key, and a higher priority, come behind it."""

    def workflows(self, service: Service) -> list:
        return [JOB]

    async def drive(self, client: Client) -> None:
        starts: list[tuple[Queue, int]] = [(NARROW.key("a"), 0)] * 8
        starts += [(NARROW.key("b"), 0), (NARROW.key("c"), 1)]
        starts += [(KEYED.key("a"), 0)] * 3 + [(PACED, 0)] * 6
        for number, (queue, priority) in enumerate(starts):
            endings = ["continue"] if number == 0 else []
            await client.start(
                JOB, f"q{number}", 10 + number, endings, queue=queue, priority=priority
            )
        if client.life == 1:
            client.die()
        for number in range(len(starts)):
            await client.engine.get(JOB, f"q{number}").result()
        for text in broken_rules(client.ledger.facts, {}, has_workers=False):
            client.blame(text)


def play(play: EngineHarness) -> None:
    play.app(Backlog(), is_slow=True)
    play.live()
    play.finish()
