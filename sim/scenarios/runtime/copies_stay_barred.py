"""A replica on a restored disk stops, does not open again, and is replaced (L-5)."""

from __future__ import annotations

from sim.cluster.snapshots import Snapshot
from sim.harness.cluster import ClusterHarness


def play(play: ClusterHarness) -> None:
    async def story() -> None:
        group, primary = play.group, await play.lead()
        copied = play.backup()
        snapshot = Snapshot(copied)
        await play.start(primary.world, "a", [["effect", 0]])
        play.expect(not snapshot.would_be_noticed(), "others remember what no disk has noted")
        copied.crash()
        await play.sleep(0.5)
        play.expect(snapshot.would_be_noticed(), "the others have not noted a start (RM-1)")

        snapshot.restore()
        group.operator.await_barring(copied)
        await play.sleep(1)
        play.expect(copied.disks_lost == 1, "the copy was never refused")
        await play.result(copied, "a")

    play.run(story())
