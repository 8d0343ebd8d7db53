"""The time in which a new broker withholds a step is no part of its `pool_timeout` (RP-19)."""

from __future__ import annotations

from sim.harness.pools import PoolGroupHarness
from sim.workloads.pools import TIMED_OUT


def play(play: PoolGroupHarness) -> None:
    async def story() -> None:
        primary = await play.lead()
        serving = play.backup()
        for machine in play.group.machines:
            await play.serve(machine, slots=int(machine is serving))
        run = play.render(serving, "a", (False, 300, 0), (False, 0, 600))
        await play.called("a/1/1")
        primary.node.hand_over(None)
        ends = await play.within(4.0, run)
        play.expect(TIMED_OUT not in ends, f"the steps end with {ends}")

    play.run(story())
