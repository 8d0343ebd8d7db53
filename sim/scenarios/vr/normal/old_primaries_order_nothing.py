"""A member that follows a new primary ignores a late batch from the old one (V-2)."""

from __future__ import annotations

from fusee.vr.messages import Prepare
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    play.isolate(leader)
    play.order(leader)
    second = play.lead(other_than=leader)
    (third,) = play.others(leader, second)
    play.pass_time(20)
    play.expect(play.members[third].state.is_normal, "the third member follows no primary")
    play.members[third].receive(leader, play.said(leader, Prepare)[-1])
    play.settle()
    play.expect(play.members[third].state.head_op == 1, "a deposed primary was followed")
