"""A running replica rewrites the damaged copies of its superblock, and can restart (H-14)."""

from __future__ import annotations

from fusee.io.wal.files import read_copies
from fusee.log import superblock as sb
from fusee.testing.world.device import SimDevice
from sim.harness.cluster import ClusterHarness


def play(play: ClusterHarness) -> None:
    async def story() -> None:
        await play.lead()
        await play.sleep(1.0)
        machine = play.backup()
        before = read_copies(SimDevice(machine.disk))
        for copy in range(1, sb.COPY_COUNT):
            machine.disk.flip_bit(sb.FILE, sb.copy_offset(copy) + 70, 0)

        await play.sleep(7.0)

        play.expect(read_copies(SimDevice(machine.disk)) == before, "copies stay damaged")
        assert machine.process is not None
        play.expect(machine.process.node.status().repaired == 3, "the repair is not reported")
        machine.process.die()
        await play.sleep(1.0)
        await play.lead()

    play.run(story())
