"""A primary without a quorum acknowledges no heartbeat, so its workers stop (SV-13)."""

from __future__ import annotations

from sim.harness.server import ServerGroupHarness, step_after


def play(play: ServerGroupHarness) -> None:
    async def story() -> None:
        first, second = await play.settle()
        await play.start_on(first, step_after(1500))
        old = play.group.primary
        old.pause(2_000_000, app=False, node=True)  # Its loop goes on, and still believes it leads.
        slot = old.world.slot
        others = {(first.slot, other) for other in range(3) if other != slot}
        play.group.worker_network.change({(second.slot, slot), *others})
        await play.sleep(1.45)
        play.expect(len(second.shards) == 64, "the next primary has not moved the shards")
        await play.sleep(0.1)
        play.mend()

    play.run(story())
