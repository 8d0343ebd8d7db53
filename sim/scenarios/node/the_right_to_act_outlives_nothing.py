"""The right to act does not survive a suspension, a handover or a restart (GN-4)."""

from __future__ import annotations

from sim.harness.node import NodeHarness


def may_act(play: NodeHarness, slot: int) -> bool:
    member = play.members[slot]
    return member.commit_log.may_act_until_ns > member.now_ns


def lead_and_act(play: NodeHarness, *, other_than: int | None = None) -> int:
    leader = play.lead(other_than=other_than)
    play.decide(leader)
    play.expect(may_act(play, leader), "a primary with a quorum may not act")
    return leader


def play(play: NodeHarness) -> None:
    asleep = lead_and_act(play)
    play.stop(asleep)
    successor = lead_and_act(play, other_than=asleep)
    play.order(asleep)  # It wakes, and has neither heard anybody nor looked at the time.
    play.expect(not may_act(play, asleep), "a primary acts after its sleep, beside its successor")
    play.mend()
    play.pass_time(50)

    play.members[successor].hand_over(asleep)
    play.settle()
    last = lead_and_act(play, other_than=successor)
    play.expect(not may_act(play, successor), "a primary acts after it has handed over")

    play.crash(last)
    play.start(last)
    play.expect(not may_act(play, last), "a primary acts after its restart")
