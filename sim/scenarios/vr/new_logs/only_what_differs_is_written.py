"""A member that already has the new view's log does not write it again (I-5)."""

from __future__ import annotations

from fusee.vr.messages import Commit
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    play.pass_time(20)
    play.drop(Commit)
    play.decide(leader, 5)
    play.crash(leader)
    play.mend()
    second = play.lead()
    play.expect("Install" not in play.checkers.owed, "a log was replaced by itself")
    play.decide(second)
