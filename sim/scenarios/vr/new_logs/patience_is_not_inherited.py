"""A new primary does not assume that all members know of a longer timeout (N-13)."""

from __future__ import annotations

from sim.harness.protocol import MS, ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    second, deaf = (leader + 1) % 3, (leader + 2) % 3
    play.isolate(deaf)
    for slot in (leader, second):
        play.members[slot].state.lag_ns = 60 * MS
    play.pass_time(100)
    play.members[leader].hand_over(second)
    play.expect(play.lead(other_than=leader) == second, "the lead was not handed over")
    for _ in range(50):
        play.pass_time()
        right_ns = play.members[second].state.quorum_ns
        patience_ns = play.members[deaf].state.silence_ns
        play.expect(right_ns < patience_ns, "a primary acts when others may lead")
