"""An operator's decision expires with the next view, even on a member that missed it (V-14)."""

from __future__ import annotations

from fusee.vr.log_selection import UndecidedBatch
from fusee.vr.messages import StartView
from sim.harness.protocol import ProtocolHarness


def play(play: ProtocolHarness) -> None:
    first = play.lead()
    play.decide(first)
    for slot in play.others():
        play.crash(slot)
    for slot in play.others():
        play.members[slot].disk.doubt(2, 2)
        play.start(slot)
    play.pass_time(500)
    play.expect(play.leader() is None, "a member is primary without knowing the end of the log")
    for member in play.members:
        member.give_up(UndecidedBatch(2))
    play.drop(StartView)
    leader = play.lead()
    away, witness = play.others(leader)
    play.mend()
    play.stop(away)
    play.pass_time(30)
    play.decide(leader)  # Another op 2, which nobody has given up.
    play.crash(leader)
    play.crash(witness)
    play.members[witness].disk.rot_end()
    play.start(witness)
    play.mend()
    play.pass_time(2_000)
    play.expect(play.leader() is None, "a batch is dropped by a word that was about another one")
    play.start(leader)
