"""A member that returns with an empty directory cannot help a quorum to forget batches.

See L-1, L-2.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from fusee.wire.hello import LocalIdentity, Purpose, Welcome, answer, check_welcome, hello_of
from sim.harness.protocol import ProtocolHarness
from sim.protocol.disk import GROUP, MemberDisk
from sim.protocol.logged_disk import member_table

if TYPE_CHECKING:
    from fusee.vr.messages import AnyMessage


class Introduced(ProtocolHarness):
    """Members hear each other only if each believes the other's hello."""

    def __init__(self) -> None:
        self.selves = [
            LocalIdentity("orders", row.slot, row.incarnation, "", GROUP, 1, member_table(3))
            for row in member_table(3)
        ]
        super().__init__()

    def send(self, sender: int, to: int, message: AnyMessage) -> None:
        """Take a message if there is a connection."""
        if self.is_let_in(min(sender, to), max(sender, to)):
            super().send(sender, to, message)

    def is_let_in(self, caller: int, listener: int) -> bool:
        """Whether the one who calls and the one who listens believe each other."""
        me, other = self.selves[caller], self.selves[listener]
        welcome = answer(other, hello_of(me, listener, Purpose.PROTOCOL), None)
        return isinstance(welcome, Welcome) and check_welcome(me, listener, welcome, None) is None

    def lose_directory(self, slot: int) -> None:
        """Begin with an empty directory in the same slot: another one, whatever it is called."""
        self.crash(slot)
        self.members[slot].disk = MemberDisk()
        self.checkers.begins_anew(slot)
        me = self.selves[slot]
        row = msgspec.structs.replace(me.members[slot], incarnation=b"a new directory.")
        table = (*me.members[:slot], row, *me.members[slot + 1 :])
        self.selves[slot] = msgspec.structs.replace(me, incarnation=row.incarnation, members=table)
        self.start(slot)

    def check(self) -> None:
        """The other two go on; the third one stays outside until it is replaced."""


def play(play: Introduced) -> None:
    leader = play.lead()
    play.decide(leader)
    forgetful, behind = play.others(leader)
    play.isolate(behind)
    play.decide(leader)
    play.crash(leader)
    play.lose_directory(forgetful)
    play.mend()
    play.pass_time(1_000)
    if (slot := play.leader()) is not None:
        play.decide(slot)
    play.start(leader)
    play.decide(play.lead())
