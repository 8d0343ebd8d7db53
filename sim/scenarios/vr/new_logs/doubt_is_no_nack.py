"""A member that cannot tell whether it had a batch does not vote on that batch."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    witness = play.lose_witness()
    play.members[witness].disk.rot_end()
    play.start(witness)
    play.mend()
    play.pass_time(500)
    if (slot := play.leader()) is not None:
        play.decide(slot)
