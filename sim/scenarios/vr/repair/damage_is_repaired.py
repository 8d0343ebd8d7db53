"""A corrupt batch keeps its place, and is repaired with another member's copy (H-1)."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness
from sim.protocol.disk import Condition


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader, 4)
    hurt, _ = play.others(leader)
    play.crash(hurt)
    play.members[hurt].disk.rot(2)
    play.start(hurt)
    play.pass_time(100)
    frames = play.members[hurt].disk.frames
    play.expect(len(frames) == 4, "what lies behind the damage was cut off")
    play.expect(frames[1].condition is Condition.WHOLE, "the damaged batch was not repaired")
    play.expect(play.members[hurt].state.repaired == 1, "the repair is not reported")
