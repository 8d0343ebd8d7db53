"""A replaced member that alone has the end of its epoch serves it even after restarts (M-6)."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.harness.cluster import ClusterHarness

if TYPE_CHECKING:
    from sim.cluster.machine import Machine


def play(play: ClusterHarness) -> None:
    async def until_it_knows(machine: Machine) -> None:
        def knows() -> bool:
            play.group.witness.promises.check_disk(machine)
            superblock = machine.platters.superblock
            return superblock is not None and superblock.epoch == 2

        await play.until(knows, f"replica {machine.slot} does not learn of the next epoch")

    async def story() -> None:
        group, primary = play.group, await play.lead()
        old, state = primary.world, primary.node.node.replica.state
        behind, gone = (one for one in group.machines if one is not old)
        behind.leave()
        await play.start(old, "a", [["effect", 0]])
        new = group.succeed(old)
        await play.until(lambda: state.ending is not None, "the epoch does not end")
        new.leave()
        await until_it_knows(old)
        gone.leave()
        old.crash()
        for machine in (behind, new):
            machine.begin()
            await until_it_knows(machine)
        behind.crash()
        new.crash()

        await play.lead()
        await play.result(new, "a")
        gone.begin()

    play.run(story())
