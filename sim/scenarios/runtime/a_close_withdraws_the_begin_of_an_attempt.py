"""A primary that closes between the begin of an attempt and its call fails no step (AO-3)."""

from __future__ import annotations

from sim.harness.pools import PoolGroupHarness


def play(play: PoolGroupHarness) -> None:
    async def story() -> None:
        primary = await play.lead()
        run = play.campaign(play.backup(), "a", ("task", 20, 1))
        await play.until(lambda: bool(primary.engine.runtime.runner.running), "no attempt begins")
        play.expect(not play.workload.once.calls, "the step is called before the close")
        primary.close()
        ends = await play.within(10.0, run)
        play.expect(ends == [1], f"the step ends with {ends}")

    play.run(story())
