"""A lagging replica gets a checkpoint even though no mark can be committed without it (C-14)."""

from __future__ import annotations

from sim.harness.unreadable_batch import UnreadableBatchHarness


def play(play: UnreadableBatchHarness) -> None:
    async def story() -> None:
        primary = await play.lead()
        late, third = await play.leave_behind(primary)
        await play.sleep(1)  # No mark is left that a store has to come to.
        third.leave()
        late.begin()
        await play.sleep(10)
        await play.work(await play.lead())
        third.begin()

    play.run(story())
