"""A duplicate StartView during a slow log install does not start a second install (V-10)."""

from __future__ import annotations

from fusee.vr.messages import StartView
from fusee.vr.ready import Install
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    second, third = (leader + 1) % 3, (leader + 2) % 3
    play.isolate(third)
    play.decide(leader, 2)
    play.mend()
    play.hold(third, Install)
    play.members[leader].hand_over(second)
    play.pass_time(20)
    play.members[third].receive(second, play.said(second, StartView)[-1])
    play.pass_time(20)
    installs = [duty for duty in play.members[third].under_way if isinstance(duty, Install)]
    play.expect(len(installs) == 1, f"the log is being installed {len(installs)} times")
