"""A primary does not act if it was replaced during the last write before its view (GN-4)."""

from __future__ import annotations

from sim.harness.node import NodeHarness


def play(play: NodeHarness) -> None:
    first = play.lead()
    play.decide(first)
    play.pass_time(30)
    late = play.members[play.others(first)[0]]
    play.members[first].hand_over(late.slot)
    play.settle(writes=False)
    while late.state.job is None:
        play.end_writes()
    play.freeze(late.slot)
    play.stop(late.slot)
    play.decide(play.lead(other_than=late.slot))

    play.thaw(late.slot)
    play.settle()

    play.expect(late.state.is_normal and late.state.is_primary, "its view does not begin")
    play.expect(late.commit_log.may_act_until_ns <= late.now_ns, "it acts beside its successor")
