"""When a learner and its primary connect to each other at once, one connection stays."""

from __future__ import annotations

from fusee.testing.world.world import Settings
from fusee.vr.reconfig.members import NON_VOTERS_FROM
from sim.harness.cluster import ClusterHarness

CONNECTIONS_MAX = 5
"""Calls that cross may end each other a few times."""


class Play(ClusterHarness):
    """Slot 0 has a slow disk, so that it learns for a while."""

    settings = (Settings(restart_us_max=50_000, flush_ns=30_000_000), *ClusterHarness.settings[1:])


def play(play: Play) -> None:
    async def story() -> None:
        group, lost = play.group, play.group.machines[0]
        lost.lose_disk()
        lost.leave()
        primary = await play.lead()
        await play.start(primary.world, "a", [["effect", 0]])
        lost.begin()
        group.operator.see_to(lost)
        connections = set()
        while not group.operator.is_done:
            connections.add(primary.node._peers._up.get(NON_VOTERS_FROM))
            await play.sleep(0.001)
        count = len(connections - {None})
        play.expect(0 < count <= CONNECTIONS_MAX, f"the learner had {count} connections")

    play.run(story())
