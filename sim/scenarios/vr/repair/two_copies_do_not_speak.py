"""If a copy of a directory starts while its member runs, one of the two stops (L-5, RM-2)."""

from __future__ import annotations

from sim.harness.protocol import ProtocolHarness
from sim.protocol.member import Member
from sim.protocol.restored_disk import copy_of


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    slot = play.others(leader)[0]
    member = play.members[slot]
    clone = Member(play, slot, copy_of(member.disk))
    play.checkers.begins_anew(slot)
    play.members[slot] = clone  # The newest connection counts.
    clone.start()
    play.connect(slot)
    play.settle()
    play.expect(not clone.disk.is_barred, "the copy has all that its member ever said")
    play.members[slot] = member
    play.connect(slot)
    play.settle()
    play.expect(member.disk.is_barred, "two copies of a directory speak for one member")
    play.members[slot] = clone
    play.connect(slot)
    play.decide(leader)
