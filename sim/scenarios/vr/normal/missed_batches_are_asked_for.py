"""The last batch before a silence is lost on its way to one member, which asks for it (N-4)."""

from __future__ import annotations

from fusee.vr.messages import Prepare
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    play.drop(Prepare)
    play.order(leader)
    play.settle()
    play.mend()
    play.pass_time(200)
    play.expect(play.members[leader].state.commit_op == 2, "the lost batch was not requested")
