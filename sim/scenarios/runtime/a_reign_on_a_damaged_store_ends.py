"""A replica that finds its store damaged while it begins to lead hands over at once (RS-42)."""

from __future__ import annotations

from fusee.testing.world.disk import FREE_BYTES
from sim.harness.unreadable_batch import UnreadableBatchHarness


def play(play: UnreadableBatchHarness) -> None:
    async def story() -> None:
        primary = await play.lead()
        await play.start(primary.world, "open", [["sleep", 3000], ["effect", 0]])
        await play.level()
        hurt = play.backup()
        donors = [machine for machine in play.group.machines if machine is not hurt]
        for machine in donors:
            machine.stores.room_bytes = 0  # No other store can arrive.
        taker = hurt.process
        assert taker is not None
        runtime = taker.engine.runtime
        hurt.was_store_hurt = taker.has_store_failed = True
        runtime.feeder.store.index.has_flush_failed = True
        runtime.backend.store._note_outvoted()
        primary.node.node.hand_over(hurt.slot)
        roles = taker.member.roles
        while not roles.leads:
            await play.sleep(0.00002)
        play.expect(not roles.takes_calls, "it takes calls without its store")
        for machine in donors:
            machine.stores.room_bytes = FREE_BYTES
        await play.result((await play.lead()).world, "open")
        await play.sleep(10)
        play.expect(not taker.has_flush_failed, "it keeps its damaged store")

    play.run(story())
