"""A step that has written to a stream, and returns from each stall at once, is held (CL-5)."""

from __future__ import annotations

from sim.harness.stalls import StallHarness


def play(play: StallHarness) -> None:
    async def story() -> None:
        await play.work("cause", stalls_at_s=11.0, lasts_s=0.0)

        await play.until_held("cause")

        play.expect(play.calls["cause"] <= 6, f"too many calls: {play.calls}")
        await play.retry("cause")

    play.run(story())
