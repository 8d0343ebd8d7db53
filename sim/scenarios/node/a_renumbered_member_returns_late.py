"""A member that has missed a shrink learns its new slot, and takes and forwards calls (M-14)."""

from __future__ import annotations

from sim.harness.cluster import ClusterHarness


class Play(ClusterHarness):
    """Five replicas."""

    settings = ClusterHarness.settings[:1] * 5


def play(play: Play) -> None:
    async def story() -> None:
        group, primary = play.group, await play.lead()
        first, second, *staying = group.machines
        play.expect(primary.world in (first, second), "a replica that stays is the primary")
        await play.start(staying[0], "a", [["effect", 0], ["sleep", 500], ["effect", 1]])

        group.operator.shrink(first, second, off_s=None)
        state = primary.node.node.replica.state
        await play.until(lambda: state.ending is not None, "the epoch does not end")
        late = staying[-1]
        late.leave()
        await play.sleep(3.0)
        play.expect(group.operator.is_done, "two of the three have not formed a group")

        late.begin()
        await play.lead()
        for machine in staying:
            await play.start(machine, machine.name, [["effect", 0]])
            await play.result(machine, "a")
            # The group would also recover through the connections that the late member opens.
            refused = machine.process.node.node.tracker.refused
            play.expect("other_replica" not in refused, f"{machine.name} has refused a member")

    play.run(story())
