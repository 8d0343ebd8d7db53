"""After a group grows from three to five, two members no longer commit (M-4)."""

from __future__ import annotations

from sim.harness.reconfig import ReconfigHarness


def play(play: ReconfigHarness) -> None:
    leader = play.lead()
    friend, _ = play.others(leader)
    new = [play.blank(3), play.blank(4)]
    play.ask(leader, *new)
    play.turn(leader)
    leader = play.lead()
    play.decide(leader)
    friend, *rest = play.others(leader)
    before = play.members[leader].state.commit_op
    play.cut(leader, *rest)
    play.cut(friend, *rest)
    play.order(leader)
    play.settle()
    play.expect(play.members[leader].state.commit_op == before, "two of five decide a batch")
