"""Backups replace a stalled connection between them before an election needs it (GN-22)."""

from __future__ import annotations

from fusee.node.stalled_connections import STALL_NS_MIN
from sim.harness.cluster import ClusterHarness


def play(play: ClusterHarness) -> None:
    async def story() -> None:
        slot = (await play.lead()).node.node.replica.state.slot
        await play.sleep(1)
        network, machines = play.group.network, play.group.machines
        one, other = (machine.slot for machine in machines if machine.slot != slot)
        ends = [*network.between(one, other), *network.between(other, one)]
        await play.sleep(2 * STALL_NS_MIN / 1e9)
        play.expect(not any(end.is_over for end in ends), "an idle connection was closed")

        for end in ends:
            end.is_stalled = True
        await play.sleep(STALL_NS_MIN / 1e9 + 2)
        machines[slot].leave()
        await play.sleep(2)

        processes = machines[one].process, machines[other].process
        has_primary = any(process and process.node.status().is_leading for process in processes)
        play.expect(has_primary, "the backups cannot elect a primary")
        machines[slot].begin()

    play.run(story())
