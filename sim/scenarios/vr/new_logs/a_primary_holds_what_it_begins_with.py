"""A new primary starts its view only once the missing batches are on its disk (V-7)."""

from __future__ import annotations

from fusee.vr.messages import StartView
from fusee.vr.ready import Install
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    second = (leader + 1) % 3
    play.isolate(second)
    play.decide(leader, 3)
    play.mend()
    play.hold(second, Install)
    play.crash(leader)
    play.pass_time(150)
    play.expect(Install in map(type, play.members[second].under_way), "nothing is installed")
    play.expect(not play.said(second, StartView), "a view begins with a log that may be lost")
    play.release(Install)
    play.decide(play.lead())
