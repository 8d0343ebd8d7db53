"""A running replica reports each kind of damage for which its next open rebuilds its log (H-13)."""

from __future__ import annotations

from fusee.base.limits import BLOCK_SIZE
from fusee.log.frame import ENVELOPE_SIZE
from fusee.log.segment import DATA_START, segment_name
from sim.harness.cluster import ClusterHarness


def play(play: ClusterHarness) -> None:
    async def story() -> None:
        primary = await play.lead()
        await play.start(play.backup(), "a", [["effect", 0]])
        await play.result(play.backup(), "a")
        await play.lead()
        backups = [machine for machine in play.group.machines if machine.process is not primary]
        # Both copies of a segment's header, and the header of a batch that the scrubber repairs.
        damage = (8, BLOCK_SIZE + 8), (DATA_START + ENVELOPE_SIZE + 50,)
        for machine, offsets in zip(backups, damage, strict=True):
            machine.had_log_damage = True
            for offset in offsets:
                machine.disk.flip_bit(segment_name(1), offset, 0)
        await play.sleep(7.0)

        for machine in backups:
            process = machine.process
            assert process is not None
            play.expect(bool(process.node.status().log_fault), "a damaged log counts as whole")
            process.die()
            await play.sleep(1.0)
            await play.lead()
            assert machine.process is not None
            status = machine.process.node.status()
            play.expect(not (status.log_fault or status.is_repairing), "the problem stays")
        play.expect(not primary.node.status().log_fault, "an intact log counts as damaged")

    play.run(story())
