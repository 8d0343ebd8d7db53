"""A primary with a full disk hands over, unless all disks are full (GN-10)."""

from __future__ import annotations

from fusee.base.limits import STORAGE_RESERVE_BYTES
from sim.harness.cluster import ClusterHarness


def play(play: ClusterHarness) -> None:
    async def story() -> None:
        first = await play.lead()
        first.world.disk.free_bytes = STORAGE_RESERVE_BYTES - 1
        await play.sleep(1.2)  # Free space is looked at every second.
        second = await play.lead()
        play.expect(second is not first, "a primary refuses starts, and others have room")
        await play.start(play.backup(), "a", [["effect", 0]])

        for machine in play.group.machines:
            machine.disk.free_bytes = STORAGE_RESERVE_BYTES - (machine is not second.world)
        await play.sleep(1.2)
        second.world.disk.free_bytes = STORAGE_RESERVE_BYTES - 1
        views = {second.node.node.replica.state.view}
        for _ in range(12):
            await play.sleep(0.1)
            views.add(second.node.node.replica.state.view)
        play.expect(len(views) == 1, "the primary keeps changing although all disks are full")
        for machine in play.group.machines:
            machine.disk.free_bytes = 2 * STORAGE_RESERVE_BYTES

    play.run(story())
