"""Once `fusee cluster replace` is done, the group no longer needs the old member (M-6)."""

from __future__ import annotations

from sim.cluster.operator import FOR_GOOD_S
from sim.harness.cluster import ClusterHarness


def play(play: ClusterHarness) -> None:
    async def story() -> None:
        group, primary = play.group, await play.lead()
        old, state = primary.world, primary.node.node.replica.state
        behind, gone = (one for one in group.machines if one is not old)
        behind.leave()
        await play.start(old, "a", [["effect", 0]])
        new = group.succeed(old, off_s=FOR_GOOD_S)
        await play.until(lambda: state.ending is not None, "the epoch does not end")
        group.network.change({(one.slot, new.slot) for one in (old, gone)})
        await play.sleep(0.5)
        gone.leave()

        group.network.change(set())
        behind.begin()
        await play.lead()
        await play.result(new, "a")
        gone.begin()

    play.run(story())
