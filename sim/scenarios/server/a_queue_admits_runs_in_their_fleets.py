"""A run that waits in a queue is admitted by the owner in its own fleet (FL-4)."""

from __future__ import annotations

from typing import Any

from sim.fleets.application import workflows
from sim.harness.fleets import FleetHarness


class WithQueue(FleetHarness):
    def make_workflows(self, service: Any, ledger: Any) -> list[Any]:
        return workflows(service, has_queue=True)


def play(play: WithQueue) -> None:
    async def story() -> None:
        await play.settle()
        for number in range(5):
            await play.begin("mail", f"m{number}", [["slow", 100]])
        await play.ended(*(f"m{number}/1" for number in range(5)), within_s=1.0)

    play.run(story())
