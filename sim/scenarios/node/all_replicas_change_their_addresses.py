"""A group whose replicas all have new addresses resumes once an operator records them (M-15)."""

from __future__ import annotations

from sim.harness.cluster import ClusterHarness


def play(play: ClusterHarness) -> None:
    async def story() -> None:
        group, primary = play.group, await play.lead()
        await play.start(primary.world, "a", [["effect", 0], ["sleep", 500], ["effect", 1]])

        group.operator.change_addresses(*group.machines, after_s=1.0)
        await play.sleep(0.9)
        play.expect(group.primary is None, "the replicas have found each other by themselves")
        await play.sleep(6.0)
        play.expect(group.operator.is_done, "the new addresses are not recorded")

        for machine in group.machines:  # They forget where the operator has redirected them.
            machine.crash()
        await play.lead()
        await play.result(play.backup(), "a")

    play.run(story())
