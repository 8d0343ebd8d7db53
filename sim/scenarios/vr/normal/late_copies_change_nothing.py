"""The network delivers a batch once more, when its member no longer keeps it in memory (N-5)."""

from __future__ import annotations

from fusee.vr.messages import Prepare
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    play.form(3, kept=0)
    leader = play.lead()
    play.decide(leader, 4)
    play.pass_time(20)
    backup, _ = play.others(leader)
    play.members[backup].receive(leader, play.said(leader, Prepare)[0])
    play.settle()
    play.expect(play.members[backup].state.head_op == 4, "an old batch changed the log")
