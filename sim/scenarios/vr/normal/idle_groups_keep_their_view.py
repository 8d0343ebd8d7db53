"""An idle group keeps its primary (J14)."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    view = play.members[leader].state.view
    play.pass_time(1_000)
    play.expect(play.members[leader].state.view == view, "an idle primary was deposed")
