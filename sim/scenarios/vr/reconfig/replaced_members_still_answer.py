"""A replaced member still serves the end of its epoch, which it alone may have (M-6)."""

from __future__ import annotations

from sim.harness.reconfig import ReconfigHarness


def play(play: ReconfigHarness) -> None:
    leader = play.lead()
    old, behind = play.others(leader)
    new = play.blank(old)
    play.ask(leader, new)
    play.end_epoch(leader)
    play.lose(behind, new)
    play.settle()
    play.expect(play.epochs(leader, old) == {2}, "the old members do not end the epoch")
    play.crash(leader)
    play.mend()
    third = play.lead(other_than=leader)
    play.expect(third in (behind, new), "the replaced member is primary")
    play.decide(third)
