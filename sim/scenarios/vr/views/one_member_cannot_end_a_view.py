"""A single isolated member asks to leave the view, but cannot end it (V-1)."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    deaf, other = play.others(leader)
    view = play.members[leader].state.view
    play.cut(leader, deaf, one_way=True)
    play.cut(other, deaf, one_way=True)
    play.pass_time(1_000)
    play.expect(play.members[leader].state.view == view, "one deaf member deposed a primary")
    play.expect(play.leader() == leader, "the primary leads no more")
