"""Each hang in a row doubles the limit, and none counts against a running step (PG-7, PG-8)."""

from __future__ import annotations

from sim.harness.hangs import HangHarness


def play(play: HangHarness) -> None:
    async def story() -> None:
        await play.work("long", lasts_s=1_000.0)
        await play.sleep(0.5)
        for count in range(5):
            limit_s, took_s = 0.5 * 2**count, await play.hang_primary()
            play.expect(limit_s <= took_s < limit_s + 2, f"hang {count} has lasted {took_s} s")
            play.expect(play.calls["long"] == count + 2, "the run is suspected of the hangs")
        await play.backup().call(lambda engine: engine.get(play.job, "long").terminate())

    play.run(story())
