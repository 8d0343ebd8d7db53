"""A backup dies, all others lose their connection to it, and the primary goes on (N-11)."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    play.form(5)
    leader = play.lead()
    play.decide(leader)
    dead, *rest = play.others(leader)
    play.crash(dead)
    for slot in (leader, *rest):
        play.members[slot].disconnected(dead)
    play.settle()
    play.expect(play.leader() == leader, "the death of a backup deposed the primary")
    play.decide(leader)
