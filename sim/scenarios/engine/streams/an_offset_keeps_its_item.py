"""A reader sees no item that a crash takes back, and no offset gets a second item (IT-2, IT-3)."""

from __future__ import annotations

from sim.checkers.streams import Cursor
from sim.harness.streams import StreamHarness


def play(play: StreamHarness) -> None:
    async def story() -> None:
        await play.start("a", play.step(writes=[[0] * 40], pause_s=0.001))
        for _ in range(3):  # Each crash finds items in flight, and others that the store lacks.
            await play.sleep(0.015)
            await play.workload.read_latest(Cursor("a", "tokens"))
            await play.restart()

    play.run(story())
