"""A backup does not reply to a new primary with the old primary's heartbeat time (Q-2)."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    if leader != 2:  # Its machine has been up the longest.
        play.members[leader].hand_over(2)
        leader = play.lead(other_than=leader)
    play.pass_time(20)
    play.members[leader].hand_over(0)
    first = play.lead(other_than=leader)
    play.decide(first)
    heard_ns = play.members[first].state.heard_ns
    latest_ns = max(heard_ns.values())
    play.expect(latest_ns <= play.members[first].now_ns, "a primary is followed in the future")
