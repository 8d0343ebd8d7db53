"""A primary without a quorum stops its heartbeats, so that the others elect a new one (SD-1)."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    for slot in play.others(leader):
        play.cut(slot, leader, one_way=True)
    play.lead(other_than=leader)
