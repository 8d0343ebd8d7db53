"""Work that waited while a primary had no quorum starts when the quorum is back (E-2, SD-1)."""

from __future__ import annotations

import asyncio

from sim.harness.cluster import ClusterHarness


def play(play: ClusterHarness) -> None:
    async def story() -> None:
        primary = await play.lead()
        slot = primary.world.slot
        await play.start(primary.world, "a", [["sleep", 50], ["effect", 0]])
        reign = primary.engine.runtime.backend.node.reign
        # Its heartbeats arrive, so that nobody leaves the view; the answers do not.
        play.group.network.change({(other, slot) for other in range(3) if other != slot})
        while not primary.node.snapshot.is_halted:
            await play.sleep(0.001)
        play.group.network.change(set())
        async with asyncio.timeout(0.03):  # Less than the engine's own looks are apart.
            await play.result(primary.world, "a")
        play.expect(primary.leads, "the primary was deposed")
        play.expect(primary.engine.runtime.backend.node.reign == reign, "it leads another view")

    play.run(story())
