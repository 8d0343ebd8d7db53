"""Frequent retention marks do not force a briefly absent replica to fetch a checkpoint (C-15)."""

from __future__ import annotations

from fusee.base.limits import KIB
from fusee.log.segment import SegmentSizes
from fusee.testing.world.world import Settings
from sim.harness.unreadable_batch import UnreadableBatchHarness, log_of

LARGE = SegmentSizes(64 * KIB, 64 * KIB, kept_bytes=4096 * KIB)


class Play(UnreadableBatchHarness):
    """Three replicas whose logs are kept for some hundred batches."""

    settings = (Settings(restart_us_max=50_000, sizes=LARGE),) * 3


def play(play: Play) -> None:
    async def story() -> None:
        primary = await play.lead()
        late = play.backup()
        late.leave()
        for _ in range(4):
            await play.work(primary, 20)
            primary.engine.runtime.backend.node.mark()
        late.begin()
        await play.lead()
        assert late.process is not None
        play.expect(log_of(late.process).superblock.store_op == 0, "it takes a whole store")

    play.run(story())
