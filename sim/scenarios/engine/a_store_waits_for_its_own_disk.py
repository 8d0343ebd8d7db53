"""A replica's store never gets ahead of its own durable log (C-2)."""

from __future__ import annotations

from fusee.testing.world.world import Settings
from sim.harness.cluster import ClusterHarness
from sim.scenarios.engine.a_replica_behind_all_logs_takes_a_store import TINY


class Play(ClusterHarness):
    """One of the replicas has a disk that takes 0.3 s for each write."""

    settings = (
        Settings(sizes=TINY),
        Settings(sizes=TINY),
        Settings(sizes=TINY, flush_ns=300_000_000),
    )


def play(play: Play) -> None:
    async def story() -> None:
        primary = await play.lead()
        for number in range(20):
            await play.start(primary.world, f"{number}", [["effect", 0]])
            await play.result(primary.world, f"{number}")
            await play.sleep(0.05)
        checkpoint = primary.node.node.replica.state.checkpoints.own
        play.expect(checkpoint.op > 0, "no checkpoint was made")

    play.run(story())
