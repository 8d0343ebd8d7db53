"""A directory that is started on another machine does not join its group by itself (L-9)."""

from __future__ import annotations

from sim.harness.cluster import ClusterHarness


def play(play: ClusterHarness) -> None:
    async def story() -> None:
        group = play.group
        await play.lead()
        moved, *others = group.machines  # Slot 0 is the one that opens the connections.

        group.operator.change_addresses(moved, after_s=4.0)
        await play.sleep(3.5)
        play.expect(moved.is_serving, "the replica does not open at its new address")
        connected = [one.name for one in others if 0 in one.process.node.node.tracker.connected]
        play.expect(not connected, f"it has connected to {connected}")

        await play.start(moved, "a", [["effect", 0]])  # The call waits for the operator.
        await play.result(moved, "a")

    play.run(story())
