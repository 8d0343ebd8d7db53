"""A machine that is started on the directory of another member does not become that one (L-1)."""

from __future__ import annotations

from sim.harness.cluster import ClusterHarness


def play(play: ClusterHarness) -> None:
    async def story() -> None:
        primary = await play.lead()
        play.backup().mount(primary.world)
        await play.sleep(0.2)
        play.expect("refused:of-another" in primary.world.marks.counts, "nothing was refused")
        await play.lead()

    play.run(story())
