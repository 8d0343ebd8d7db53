"""Only a step that no step worker has fails at its `pool_timeout` (RP-19)."""

from __future__ import annotations

from sim.harness.pools import PoolServerHarness
from sim.workloads.pools import TIMED_OUT


def play(play: PoolServerHarness) -> None:
    async def story() -> None:
        first, second = await play.settle()
        await play.serve(first, slots=0)
        await play.serve(second)
        await play.sleep(1.5)
        ends = await play.within(2.0, play.render(first, "a", (False, 500, 100), (False, 0, 100)))
        play.expect(ends == ["a/1/1", TIMED_OUT], f"the steps end with {ends}")

    play.run(story())
