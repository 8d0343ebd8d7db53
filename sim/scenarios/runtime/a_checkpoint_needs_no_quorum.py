"""C-14: one of two replicas that are up is behind all logs, so no mark is decided for it."""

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

    play.tell(story())
