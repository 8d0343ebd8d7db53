"""Without back-off, a step that deposes every primary that calls it still ends its run (LD-6)."""

from __future__ import annotations

from fusee.vr.state import MS, ProtocolTiming
from sim.cluster.starvation import Starvation
from sim.harness.cluster import ClusterHarness


class WithoutBackoff(ClusterHarness):
    timing = ProtocolTiming(silence_ns=150 * MS, quorum_ns=100 * MS, silence_max_ns=150 * MS)


def play(play: WithoutBackoff) -> None:
    group = play.group

    async def story() -> None:
        for name, holds_lock in (("computes", False), ("holds-the-lock", True)):
            await play.lead()
            reigns = group.ledger.reigns.count
            group.service.starvation = Starvation(
                group.ledger.blame, 600_000, steps=1, holds_lock=holds_lock
            )
            await play.start(play.backup(), name, [["sync", 0], ["effect", 0]])
            await play.result(play.backup(), name)
            play.expect(group.ledger.reigns.count > reigns, "the step has deposed no primary")

    play.run(story())
