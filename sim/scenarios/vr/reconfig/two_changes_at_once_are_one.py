"""Of two concurrent membership changes, only one gets a quorum of the old members (M-4)."""

from __future__ import annotations

from sim.harness.reconfig import ReconfigHarness


def play(play: ReconfigHarness) -> None:
    first = play.lead()
    play.decide(first, 2)
    one, two = play.others(first)
    friend = play.blank(one)
    play.ask(first, friend)
    play.end_epoch(first)
    play.lose(one, two)  # They never hear of that batch.
    play.mend()
    play.cut(first, one, two)
    play.cut(friend, one, two)
    play.pass_time(60)
    play.expect(play.epochs(first, friend) == {1}, "one of three changes the members")

    second = play.lead(other_than=first)
    new = play.blank(first)
    play.cut(new, first, friend)
    play.ask(second, new)
    play.turn(second)
    play.decide(play.lead(), 2)
