"""A primary that waits for another replica's store orders nothing and hands over (GN-10)."""

from __future__ import annotations

from fusee.testing.world.disk import FREE_BYTES
from sim.harness.unreadable_batch import UnreadableBatchHarness


def play(play: UnreadableBatchHarness) -> None:
    async def story() -> None:
        primary = await play.lead()
        hurt = await play.hurt(primary)
        donors = [machine for machine in play.group.machines if machine is not hurt]
        for machine in donors:
            machine.stores.room_bytes = 0  # It waits as long as others have no room to give it.
        hurt.begin()
        await play.sleep(0.5)
        primary.node.node.hand_over(hurt.slot)
        await play.sleep(0.5)
        leading = play.group.primary
        play.expect(leading is not None and leading.world is not hurt, "it keeps the lead")
        await play.work(primary)
        for machine in donors:
            machine.stores.room_bytes = FREE_BYTES

    play.run(story())
