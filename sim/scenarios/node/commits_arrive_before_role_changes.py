"""A slow engine learns of its last commits before it learns that it was deposed (GN-3)."""

from __future__ import annotations

from sim.harness.node import NodeHarness


def play(play: NodeHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    play.hold(leader, type(None))  # News wait until the application has time for them.
    play.decide(leader, 3)
    target, _ = play.others(leader)
    play.members[leader].hand_over(target)
    play.pass_time(100)
    play.decide(target)
    play.members[target].hand_over(leader)
    play.pass_time(100)
    play.expect(play.leader() == leader, "the lead did not come back")
    play.release(type(None))
    play.decide(play.lead())
    play.expect(play.members[leader].taken_back == 0, "what was committed was called undecided")
