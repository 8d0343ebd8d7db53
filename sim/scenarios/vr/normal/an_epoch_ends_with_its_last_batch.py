"""Nothing is ordered after the batch that names the next members (M-2)."""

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
    play.expect(play.members[leader].state.ending is not None, "the epoch does not end")
    play.expect(not play.members[leader].propose(b"more"), "a batch has two quorums")
