"""A restored member's acks do not count until it has heard what others remember of it (RM-2)."""

from __future__ import annotations

from fusee.vr.messages import Reminder
from sim.harness.protocol import ProtocolHarness
from sim.protocol.restored_disk import copy_of


def play(play: ProtocolHarness) -> None:
    leader = play.lead()
    play.decide(leader)
    forgetful, other = play.others(leader)
    copy = copy_of(play.members[forgetful].disk)
    play.decide(leader)
    play.isolate(leader)
    play.stop(leader)
    play.decide(play.lead(other_than=leader))
    play.crash(forgetful)
    play.mend()
    play.isolate(other)
    play.drop(Reminder)  # Connections begin slowly.
    play.set_back(forgetful, copy)
    play.connect(forgetful)
    play.order(leader)
    play.settle()
    play.mend()
    play.isolate(forgetful)
    play.decide(play.lead())
