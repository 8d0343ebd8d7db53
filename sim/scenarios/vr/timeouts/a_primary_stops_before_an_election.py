"""A primary stops acting before a member that missed a timeout increase can elect (N-13)."""

from __future__ import annotations

from sim.harness.protocol import MS, ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    slow, deaf = play.others(leader)
    play.cut(leader, deaf, one_way=True)
    play.members[slow].state.lag_ns = 60 * MS
    for _ in range(100):
        play.pass_time()
        right_ns = play.members[leader].state.quorum_ns
        patience_ns = play.members[deaf].state.silence_ns
        play.expect(right_ns < patience_ns, "a primary acts when others may lead")
    play.expect(
        play.members[slow].state.silence_ns == 600 * MS, "no member has extended its timeout"
    )
