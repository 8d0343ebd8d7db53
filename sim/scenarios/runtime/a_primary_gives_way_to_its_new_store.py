"""A primary that installs another replica's store steps down, and then uses that store (RS-20)."""

from __future__ import annotations

from fusee.testing.world.disk import FREE_BYTES
from sim.harness.unreadable_batch import UnreadableBatchHarness


def play(play: UnreadableBatchHarness) -> None:
    async def story() -> None:
        primary = await play.lead()
        hurt = await play.hurt(primary)
        donors = [machine for machine in play.group.machines if machine is not hurt]
        for machine in donors:
            machine.stores.room_bytes = 0
        hurt.begin()
        for _ in range(2):  # The first time it gives the lead back at once (GN-10).
            await play.sleep(0.5)
            assert play.group.primary is not None
            play.group.primary.node.node.hand_over(hurt.slot)
        await play.sleep(0.1)
        taker = hurt.process
        assert taker is not None
        for machine in donors:
            machine.stores.room_bytes = FREE_BYTES
        known = taker.node.node.replica.state.checkpoints
        while known.fetch is not None:
            await play.sleep(0.0002)
        play.expect(taker.leads, "it does not lead when the store is there")
        await play.sleep(1)
        play.expect(not taker.engine.runtime.backend.has_new_store, "it keeps its old store")

    play.run(story())
