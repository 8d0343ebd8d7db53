"""A member restored from an old snapshot cannot deny what it has acknowledged since (L-5, RM-3)."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.vr.messages import Batches, DoViewChange, LogRange, Prepare
from sim.harness.protocol import ProtocolHarness
from sim.protocol.restored_disk import copy_of

if TYPE_CHECKING:
    from fusee.vr.messages import AnyMessage


class Behind(ProtocolHarness):
    """One member hears how the group stands, and gets no batch."""

    behind = -1
    unreported = -1
    """Who gets no reports, hence does not hear from them what it has acknowledged."""

    def send(self, sender: int, to: int, message: AnyMessage) -> None:
        """Lose what would bring a batch to that member."""
        if to == self.behind and isinstance(message, Prepare | LogRange | Batches):
            return
        if to == self.unreported and isinstance(message, DoViewChange):
            return
        super().send(sender, to, message)


def play(play: Behind) -> None:
    leader = play.lead()
    play.decide(leader)
    forgetful = (leader + 2) % 3
    play.behind = (leader + 1) % 3  # It leads next, so it is the one to choose a log.
    copy = copy_of(play.members[forgetful].disk)
    play.decide(leader)
    play.pass_time(20)
    play.crash(leader)
    play.crash(forgetful)
    play.unreported = forgetful
    play.set_back(forgetful, copy)
    play.pass_time(1_000)
    if (slot := play.leader()) is not None:
        play.decide(slot)
    play.behind = -1
    play.start(leader)
    play.decide(play.lead())
    play.expect(play.members[forgetful].disk.is_barred, "an older copy is believed")
