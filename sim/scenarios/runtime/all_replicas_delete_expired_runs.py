"""At a retention mark all replicas delete the expired runs, and no others (RS-9)."""

from __future__ import annotations

from sim.harness.unreadable_batch import UnreadableBatchHarness


def play(play: UnreadableBatchHarness) -> None:
    async def story() -> None:
        play.group.registry.newest("perform").retention_s = 2
        primary = await play.lead()
        await play.work(primary)
        await play.sleep(1.5)
        await play.work(primary)
        await play.sleep(1)
        await play.level()
        over = play.group.ledger.over
        play.expect(over == {"1/1"}, f"the time of {over} is over at a mark")

    play.run(story())
