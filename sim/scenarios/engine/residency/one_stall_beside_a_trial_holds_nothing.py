"""A run on trial is not held for a stall that a step of a new run may have caused (CL-7)."""

from __future__ import annotations

from sim.harness.stalls import StallHarness


def play(play: StallHarness) -> None:
    async def story() -> None:
        await play.work("long", lasts_s=40.0)
        for _ in range(4):
            await play.sleep(11.0)
            play.stall(await play.lead())
            await play.sleep(3.0)
        calls = play.calls["long"]
        while play.calls["long"] == calls:  # Until its trial alone begins.
            await play.sleep(1.0)

        await play.work("new", stalls_at_s=1.0)
        await play.sleep(2.0)
        play.is_fixed = True

        await play.finish("long")
        await play.finish("new")

    play.run(story())
