"""The view change timeout grows until a view starts, even with very slow disks (V-5)."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness

WRITE_MS = 400


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    play.crash(leader)
    play.freeze(*play.others(leader))
    for _ in range(30):
        play.pass_time(WRITE_MS)
        play.end_writes()
        if play.leader() is not None:
            return
    play.expect(False, "each view was left before it could begin")
