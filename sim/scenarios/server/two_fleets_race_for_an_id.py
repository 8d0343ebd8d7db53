"""Of two fleets that start one ID at once, one wins, and the other keeps its session (FL-3)."""

from __future__ import annotations

import asyncio

from fusee.base.errors import AlreadyRunning
from sim.harness.fleets import FleetHarness


def play(play: FleetHarness) -> None:
    async def story() -> None:
        await play.settle()
        for number in range(12):
            east, west = (None, None) if number % 2 else (play.east, play.west)
            ends = await asyncio.gather(
                play.begin("perform", f"r{number}", [["sleep", 200]], east),
                play.begin("mail", f"r{number}", [["sleep", 200]], west),
            )
            refused = [end for end in ends if isinstance(end, AlreadyRunning)]
            play.expect(len(refused) == 1, f"the starts end with {ends}")

    play.run(story())
