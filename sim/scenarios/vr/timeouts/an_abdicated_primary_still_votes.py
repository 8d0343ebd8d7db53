"""A primary that has abdicated still votes when its vote is needed for a quorum (SD-2)."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    play.pass_time()  # All hear that it is decided: their patience is that of a sound view.
    backup, dead = play.others(leader)
    play.crash(dead)
    play.cut(leader, backup)
    play.pass_time(200)
    play.mend()
    play.pass_time(300)
    slot = play.leader()
    play.expect(
        slot is not None and not play.members[slot].state.is_abdicated, "there is no primary"
    )
    play.decide(play.lead())
