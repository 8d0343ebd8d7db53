"""The table that a member goes by is on its disk (M-9)."""

from __future__ import annotations

from sim.harness.reconfig import ReconfigHarness


def play(play: ReconfigHarness) -> None:
    leader = play.lead()
    lost, other = play.others(leader)
    play.crash(lost)
    new = play.blank(lost)
    play.ask(leader, new)
    play.turn(other)
    play.isolate(other)
    play.crash(other)
    play.start(other)
    play.expect(play.epochs(other) == {2}, "a member has forgotten the epoch")
