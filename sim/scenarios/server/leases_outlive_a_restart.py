"""A restarted server reserves the recorded leases, and uses new numbers (SV-1, SV-7)."""

from __future__ import annotations

from sim.harness.server import ServerHarness, step_after


def play(play: ServerHarness) -> None:
    async def story() -> None:
        first, _ = await play.settle()
        await play.start_on(first, step_after(300))
        play.cut(first)
        play.group.world.hears_of_death = 1.0
        play.group.world.crash()
        await play.sleep(0.35)
        play.expect_calls(2)
        play.mend()

    play.run(story())
