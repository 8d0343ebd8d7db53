"""A long step is not held by crashes, handovers or pauses that it has not caused (CL-6)."""

from __future__ import annotations

from sim.harness.stalls import StallHarness


def play(play: StallHarness) -> None:
    async def story() -> None:
        await play.work("long", lasts_s=40.0)
        for fault in ["crash"] * 6 + ["handover"] * 6 + ["pause"] * 8:
            await play.sleep(12.0)
            primary = await play.lead()
            play.expect(not play.holds(), f"the run is held before a {fault}")
            if fault == "crash":
                primary.die()
            elif fault == "handover":
                primary.member.step_down()
            else:
                play.stall(primary)
            await play.sleep(3.0)
            await play.lead()
        play.expect(play.calls["long"] >= 13, "crashes or handovers have delayed the step")

        await play.finish("long")

    play.run(story())
