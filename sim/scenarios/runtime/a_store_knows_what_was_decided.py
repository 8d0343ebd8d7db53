"""A restarted replica serves a checkpoint that is ahead of its log's commit position (C-14)."""

from __future__ import annotations

from sim.harness.unreadable_batch import UnreadableBatchHarness


def play(play: UnreadableBatchHarness) -> None:
    async def story() -> None:
        primary = await play.lead()
        late, third = await play.leave_behind(primary)
        await play.work(primary)  # No batch follows the last one, and says that it is decided.
        await play.sleep(11)  # Then stores are flushed.
        third.leave()
        primary.die()
        late.begin()
        await play.sleep(15)
        await play.work(await play.lead())
        third.begin()

    play.run(story())
