"""A deposed primary forwards no outcome of a call whose items were lost with its reign (SW-4)."""

from __future__ import annotations

from sim.harness.streams import StreamClusterHarness


def play(play: StreamClusterHarness) -> None:
    async def story() -> None:
        # The first call writes and ends during the partition. The second writes nothing.
        await play.start("a", play.step(writes=[[0], []], pause_s=0.02, idle_s=2.0))
        await play.sleep(0.005)
        await play.depose_primary()

    play.run(story())
