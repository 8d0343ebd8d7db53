"""Workflow code writes each item once, although it is evicted and replayed (SW-6)."""

from __future__ import annotations

from sim.harness.streams import StreamHarness
from sim.workloads.stream_writers import NOTE


def play(play: StreamHarness) -> None:
    async def story() -> None:
        await play.start("a", ["say", "first"], ["sleep", 1], ["say", "second"], ["sleep", 3])
        for _ in range(3):
            await play.sleep(0.6)
            await play.restart()
        await play.workload.call("a", lambda run: run.signal(NOTE, "note"))
        await play.sleep(0.1)
        play.world.process.evict()

    play.run(story())
