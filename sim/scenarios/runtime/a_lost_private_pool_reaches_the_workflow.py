"""A step for the private pool of a process that has died fails at its `pool_timeout` (RP-19)."""

from __future__ import annotations

from sim.harness.pools import PoolServerHarness
from sim.workloads.pools import TIMED_OUT


def play(play: PoolServerHarness) -> None:
    async def story() -> None:
        first, second = await play.settle()
        await play.serve(first, slots=0)
        await play.serve(second, slots=0)
        await play.serve(play.group.client)
        run = play.render(first, "a", (True, 300, 500))
        await play.called("a/1/1")
        await play.sleep(0.1)
        play.group.client.crash()
        ends = await play.within(3.0, run)
        play.expect(ends == [TIMED_OUT], f"the step ends with {ends}")

    play.run(story())
