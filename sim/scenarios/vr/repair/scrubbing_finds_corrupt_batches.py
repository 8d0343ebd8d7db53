"""A batch that is corrupted while its member runs is found, and fetched from the others (H-5)."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness
from sim.protocol.disk import Condition


def play(play: ProtocolHarness) -> None:
    play.form(3, kept=2)
    leader = play.lead()
    play.decide(leader, 6)
    for slot in (leader, play.others(leader)[0]):
        disk = play.members[slot].disk
        disk.rot_late(2)  # No memory has it any more,
        disk.rot_late(6)  # and this one is in the member's own.
        play.pass_time(2_500)
        whole = [frame.condition is Condition.WHOLE for frame in disk.frames]
        play.expect(all(whole), f"member {slot} keeps damage that others could mend")
        play.expect(play.members[slot].state.repaired == 2, "the repair is not reported")
