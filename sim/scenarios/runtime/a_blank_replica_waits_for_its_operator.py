"""A replica whose disk is lost counts for nothing until an operator has it replaced (L-1, M-10)."""

from __future__ import annotations

from sim.harness.cluster import ClusterHarness


def play(play: ClusterHarness) -> None:
    async def story() -> None:
        group, primary = play.group, await play.lead()
        lost = play.backup()
        other = next(one for one in group.machines if one not in (lost, primary.world))
        other.leave()
        await play.start(primary.world, "a", [["effect", 0]])  # On two disks, of which one goes.
        lost.lose_disk()
        primary.world.leave()
        other.begin()
        await play.sleep(3)
        play.expect(group.primary is None, "a blank replica has helped to elect a primary")
        play.expect(not lost.disk.names, "a blank directory was written to")

        primary.world.begin()
        group.operator.see_to(lost)
        await play.lead()
        primary.world.leave()
        await play.start(lost, "b", [["effect", 0]])  # Now its vote counts.
        await play.result(lost, "a")
        primary.world.begin()

    play.run(story())
