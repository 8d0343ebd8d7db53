"""A group commits again after proxies have stopped forwarding on its open connections (GN-22)."""

from __future__ import annotations

from fusee.node.stalled_connections import STALL_NS_MIN
from sim.harness.cluster import ClusterHarness


def play(play: ClusterHarness) -> None:
    async def story() -> None:
        state = (await play.lead()).node.node.replica.state
        await play.sleep(1)
        play.group.network.stall_open_connections()
        await play.sleep(STALL_NS_MIN / 1e9 - 1)
        play.expect(state.is_abdicated, "the primary keeps a quorum through the proxies")

        await play.sleep(5)
        play.expect(not state.is_abdicated, "the group has no quorum")
        await play.start(play.backup(), "a", [["effect", 0]])
        await play.result(play.backup(), "a")

    play.run(story())
