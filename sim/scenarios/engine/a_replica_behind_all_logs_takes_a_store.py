"""A replica that is behind every trimmed log installs a checkpoint (C-4, C-6, C-13)."""

from __future__ import annotations

from fusee.base.limits import KIB
from fusee.log.segment import SegmentSizes
from fusee.testing.world.world import Settings
from sim.harness.cluster import ClusterHarness

TINY = SegmentSizes(64 * KIB, 64 * KIB, kept_bytes=8 * KIB)


class Play(ClusterHarness):
    """Three replicas whose logs are soon let go of."""

    settings = (Settings(restart_us_max=50_000, sizes=TINY),) * 3


def play(play: Play) -> None:
    async def story() -> None:
        for machine in play.group.machines:
            machine.kept_batches = 0  # What it has in memory would do.
            machine.crash()
        primary = await play.lead()
        late = play.backup()
        late.leave()
        for number in range(60):
            await play.start(primary.world, f"{number}", [["effect", 0]])
            await play.result(primary.world, f"{number}")
            await play.sleep(0.05)
        late.begin()
        for number in range(200):  # The others go on, and their stores with them.
            await play.start(primary.world, f"more {number}", [["effect", 0]])
            await play.sleep(0.005)
        await play.lead()
        assert late.process is not None
        play.expect(late.process.node._log.storage.superblock.store_op > 0, "the logs reach back")

    play.run(story())
