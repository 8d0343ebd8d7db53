"""A replica whose event loop is blocked votes, but leads only if no other can (GN-20, GN-21)."""

from __future__ import annotations

from sim.harness.cluster import ClusterHarness

BLOCKED_US = 12_000_000


def play(play: ClusterHarness) -> None:
    async def story() -> None:
        first = await play.lead()
        in_line, other = (play.group.machines[(first.world.slot + n) % 3] for n in (1, 2))
        state = first.node.node.replica.state
        in_line.process.pause(BLOCKED_US, app=True, node=False)
        await play.sleep(6.5)

        view = state.view
        first.node.hand_over(None)
        await play.sleep(0.5)
        play.expect(state.view == view + 2, "a planned handover has chosen the blocked replica")

        # The next view is that of `first`, and the one after it that of the blocked replica.
        other.process.node.hand_over(first.world.slot)
        await play.sleep(0.5)
        first.world.leave()
        await play.sleep(2.5)
        play.expect(play.group.primary is other.process, "a known blocked replica stays primary")
        await play.start(other, "a", [["effect", 0]])  # The blocked replica's vote commits it.
        first.world.begin()

        await play.sleep(11)
        leader = await play.lead()
        late = play.group.machines[(leader.world.slot + 1) % 3].process
        late.pause(BLOCKED_US, app=True, node=False)
        leader.node.hand_over(None)
        await play.sleep(9)
        play.expect(play.group.primary is not None, "a replica that is found blocked stays primary")
        await play.sleep(3)

    play.run(story())
