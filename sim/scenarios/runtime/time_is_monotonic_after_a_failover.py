"""A run's time does not go back when the new primary's clock is behind (T-5, J13)."""

from __future__ import annotations

from sim.harness.cluster import ClusterHarness


def play(play: ClusterHarness) -> None:
    async def story() -> None:
        primary = await play.lead()
        primary.world.wall_offset_us = 2_000_000
        await play.start(play.backup(), "a", [["draw"], ["slow", 100], ["draw"], ["draw"]])
        await play.sleep(0.05)
        primary.die()
        await play.result(play.backup(), "a")

    play.run(story())
