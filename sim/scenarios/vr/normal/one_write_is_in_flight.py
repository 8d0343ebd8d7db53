"""Batches that come while one is being written wait for its end (N-10)."""

from __future__ import annotations

from fusee.vr.ready import Write
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    slow, _ = play.others(leader)
    play.freeze(slow)
    play.decide(leader, 4)
    under_way = [duty for duty in play.members[slow].under_way if isinstance(duty, Write)]
    play.expect(len(under_way) == 1, f"{len(under_way)} writes are in flight")
