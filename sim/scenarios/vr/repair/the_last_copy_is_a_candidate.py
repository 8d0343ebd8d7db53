"""The last copy of a batch lies on a disk that cannot prove it to be in the log (H-11)."""

from __future__ import annotations

from random import Random

from fusee.log.segment import segment_name
from sim.harness.repair import RepairHarness
from sim.log_damage import damage_blocks


def play(play: RepairHarness) -> None:
    old = play.lead()
    play.decide(old, 2)
    play.members[old].hand_over(play.others(old)[0])
    leader = play.lead(other_than=old)
    play.decide(leader, 4)
    play.members[leader].hand_over(old)
    play.lead(other_than=leader)  # The superblock no longer names batch 2 as the start of a view.
    play.garble(old, 3, 4)
    play.disk(old).damage(lambda disk: damage_blocks(disk, segment_name(1), 0, 2, Random(0)))
    play.expect(bool(play.disk(old).opened.tail.candidates), "batch 2 is no candidate")
    for other in play.others(old):
        play.garble(other, 2, 2)
    play.start_all()
