"""Members whose connection to the primary breaks move on without waiting for a timeout (N-11)."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    old = play.lead()
    play.decide(old)
    play.pass_time(30)
    play.crash(old)
    for slot in play.others(old):
        play.members[slot].disconnected(old)
    play.settle()
    play.pass_time(10)
    play.expect(play.leader() is not None, "they wait for the silence")
