"""The command that ends an epoch names each step that outlasts the grace period (HO-6)."""

from __future__ import annotations

from sim.harness.epoch_change import EpochChangeHarness


def play(play: EpochChangeHarness) -> None:
    async def story() -> None:
        await play.start_step("long", time_ms=2_000)
        await play.start_step("short", time_ms=200)
        command, grace = play.finalize(grace_s=0.5)
        await play.wait_for(command)
        await play.result(play.backup(), "long")

        runs = [row["run"] for row in grace.rows()]
        play.expect(runs == ["long/1"], f"the command reports {runs}")
        play.expect(play.group.service.calls == 3, "not exactly the long step was called again")

    play.run(story())
