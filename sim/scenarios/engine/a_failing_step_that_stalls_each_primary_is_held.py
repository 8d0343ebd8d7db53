"""A step whose every attempt stalls its primary and then fails is held (CL-6)."""

from __future__ import annotations

from sim.harness.stalls import StallHarness


def play(play: StallHarness) -> None:
    async def story() -> None:
        await play.work("cause", stalls_at_s=11.0, fails=True)

        await play.until_held("cause")

        await play.retry("cause")

    play.run(story())
