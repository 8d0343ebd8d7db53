"""A step that ends within the grace period is not called again for a change of epoch (HO-6)."""

from __future__ import annotations

from sim.harness.epoch_change import EpochChangeHarness


def play(play: EpochChangeHarness) -> None:
    async def story() -> None:
        await play.start_step("a", time_ms=1_500)
        command, grace = play.finalize(grace_s=2)
        await play.sleep(0.5)
        await play.start(play.backup(), "b", [["effect", 0]])  # It waits for the next epoch.
        view = await play.wait_for(command)
        await play.result(play.backup(), "a")
        await play.result(play.backup(), "b")

        play.expect(view.epoch == 2, f"the group is in epoch {view.epoch}")
        play.expect(grace.rows() == [], f"{grace.rows()} were interrupted")
        play.expect(play.group.service.calls == 2, "a step was called again")

    play.run(story())
