"""A step that stalls each primary after 11 s is held, and the runs beside it are not (CL-5)."""

from __future__ import annotations

from sim.harness.stalls import StallHarness


def play(play: StallHarness) -> None:
    async def story() -> None:
        await play.work("before", lasts_s=60.0)
        await play.work("cause", stalls_at_s=11.0)
        await play.work("after", lasts_s=60.0)

        await play.until_held("cause")
        calls = play.calls["cause"]
        await play.finish("before")
        await play.finish("after")
        (await play.lead()).die()
        await play.sleep(2.0)
        await play.until_held("cause")

        play.expect(play.calls["cause"] == calls <= 8, f"too many calls: {play.calls}")
        await play.retry("cause")

    play.run(story())
