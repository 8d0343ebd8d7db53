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
        await play.sleep(0.02)
        log = first.process.backend.node
        until_ns = log.may_act_until_ns
        await play.sleep(0.2)  # Later, the server ends the session anyway (PG-4).
        play.expect(log.may_act_until_ns <= until_ns, "a lease is renewed without a quorum")
        await play.sleep(1.23)
        play.expect(len(second.shards) == 64, "the next primary has not moved the shards")
        await play.sleep(0.1)
        play.mend()

    play.run(story())
