"""A member that installs a checkpoint keeps the batches that it acknowledged after it.

See C-6, C-8.
"""

from __future__ import annotations

from fusee.vr.checkpoint.store_duties import Made
from sim.harness.checkpoint import CheckpointHarness


def play(play: CheckpointHarness) -> None:
    leader = play.lead()
    hurt, absent = play.others(leader)
    play.hold(hurt, Made)
    play.mark_until_trimmed(leader)
    play.isolate(absent)
    play.decide(leader, 3)
    play.crash(leader)  # The others decide from now on, and only one of them has these three.
    play.crash(hurt)
    play.members[hurt].disk.rot(1)
    play.mend()
    play.hold(hurt, Made)
    play.start(hurt)
    second = play.lead()
    play.decide(second, 2)
    play.pass_time(100)
