"""An at-most-once attempt fails if its primary or its step worker dies during the call (AO-1)."""

from __future__ import annotations

from sim.harness.pools import PoolGroupHarness
from sim.workloads.at_most_once import INTERRUPTED


class Interrupting(PoolGroupHarness):
    """A group in which attempts may be interrupted."""

    interrupts = True


def play(play: Interrupting) -> None:
    async def story() -> None:
        primary = await play.lead()
        caller = play.backup()
        for machine in play.group.machines:
            await play.serve(machine, slots=int(machine is primary.world))
        run = play.campaign(caller, "a", ("task", 300, 1), ("task", 300, 2), ("pool", 300, 1))
        await play.until(lambda: len(play.workload.once.calls) == 3, "the steps are not called")
        primary.world.crash()
        await play.serve(caller)
        ends = await play.within(60.0, run)
        play.expect(ends == [INTERRUPTED, 2, INTERRUPTED], f"the steps end with {ends}")

    play.run(story())
