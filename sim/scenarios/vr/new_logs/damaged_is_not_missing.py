"""An unreadable batch does not count as one that was never acknowledged."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    witness = play.lose_witness()
    play.members[witness].disk.rot(2)
    play.start(witness)
    play.mend()
    play.pass_time(500)
    if (slot := play.leader()) is not None:
        play.decide(slot)
