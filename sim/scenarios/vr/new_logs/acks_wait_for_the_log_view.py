"""A member acknowledges in a view once its superblock says that its log is of that view (G-2).

Otherwise the ack is forgotten by a crash, and an older log that is longer outvotes this one.
"""

from __future__ import annotations

from fusee.vr.messages import DoViewChange
from fusee.vr.ready import Save
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader, 2)
    play.pass_time()  # All hear that it is decided: their patience is that of a sound view.
    second, backup = (leader + 1) % 3, (leader + 2) % 3
    play.drop(DoViewChange)
    play.crash(leader)
    while play.members[backup].state.is_normal:
        play.pass_time()
    play.mend()
    play.hold(backup, Save)
    play.pass_time(20)
    play.expect(play.leader() == second, "the view does not begin")
    play.order(second)
    play.settle()
    play.expect(play.members[second].state.commit_op == 2, "an ack that may be forgotten decided")
