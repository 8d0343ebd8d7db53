"""A membership request is rejected while another change is in progress (M-11)."""

from __future__ import annotations

from sim.harness.reconfig import ReconfigHarness


def play(play: ReconfigHarness) -> None:
    leader = play.lead()
    one, two = play.others(leader)
    first, second = play.blank(one), play.blank(two)
    play.expect(play.ask(leader, first), "the primary refuses a request")
    play.expect(not play.ask(leader, second), "two requests at once are taken")
    play.turn(leader)
