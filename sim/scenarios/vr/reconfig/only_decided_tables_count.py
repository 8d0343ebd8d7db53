"""A table that is in the log, and not committed, is not in force (M-9)."""

from __future__ import annotations

from sim.harness.reconfig import ReconfigHarness


def play(play: ReconfigHarness) -> None:
    leader = play.lead()
    slow, lost = play.others(leader)
    play.crash(lost)
    new = play.blank(lost)
    play.freeze(slow)
    play.ask(leader, new)
    play.pass_time(60)
    play.expect(play.epochs(leader, slow, new) == {1}, "a table is in force that may be dropped")
    play.expect(play.members[slow].state.ending is not None, "the epoch does not end")
