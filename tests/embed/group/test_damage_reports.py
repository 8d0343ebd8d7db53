"""Damage found when a replica's log is opened is logged and shown to operators."""

from __future__ import annotations

from random import Random

from fusee.log import superblock
from sim.harness.cluster import ClusterHarness


def test_a_bad_copy_of_the_superblock_is_reported_by_the_replica_that_repaired_it():
    play = ClusterHarness()

    async def story() -> None:
        await play.lead()
        machine = play.backup()
        before = machine.process
        assert before is not None
        before.die()
        machine.disk.garble(superblock.FILE, 0, Random(1))
        while machine.process in (None, before):
            await play.sleep(0.01)
        await play.lead()
        assert machine.process is not None
        assert any("copies [0] were damaged or lost" in line for line in play.group.world.log)
        status = machine.process.node.status()
        assert (status.repaired, status.repaired_at_us > 0) == (1, True)

    play.run(story())
    play.check()
