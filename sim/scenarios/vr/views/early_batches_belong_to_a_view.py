"""A buffered out-of-order batch does not become part of a later view's log (N-4)."""

from __future__ import annotations

from fusee.vr.messages import GetLog
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    second, third = (leader + 1) % 3, (leader + 2) % 3
    for is_lost in (True, False):
        play.mend()
        play.freeze(leader)
        play.isolate(second)
        play.drop(GetLog)
        if is_lost:
            play.cut(leader, third)
        play.order(leader)
        play.settle()
    play.expect(list(play.members[third].state.early) == [3], "no batch came early")
    play.crash(leader)
    play.mend()
    play.decide(play.lead(), 3)
