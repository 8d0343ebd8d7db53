"""A member also serves batches that it has only on its disk (H-3)."""

from __future__ import annotations

from sim.harness.protocol import RealLogHarness


def play(play: RealLogHarness) -> None:
    play.form(3, kept=0)
    leader = play.lead()
    play.decide(leader, 6)
    play.pass_time(30)
    first, second = play.others(leader)
    for slot, op in ((first, 2), (second, 4)):
        play.crash(slot)
        play.members[slot].disk.rot(op)
    play.crash(leader)
    play.start(first)
    play.start(second)
    play.pass_time(500)
    for slot in (first, second):
        state = play.members[slot].state
        play.expect(not [*state.tail.damaged()], f"the log of member {slot} is not repaired")
