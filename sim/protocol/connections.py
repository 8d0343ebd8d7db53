"""The guarantees that connections add to a network that loses, duplicates and delays messages.

    a process starts ──> new connections ──> Reminder ──> all other messages

A connection ends with either of its processes, and nothing arrives on it before its first message
(RM-2). All other messages may be delayed without limit, even those from crashed processes.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.vr.messages import Introduction, Reminder
from sim.protocol.peer_numbers import connect, number_of

if TYPE_CHECKING:
    from collections.abc import Sequence

    from fusee.vr.messages import AnyMessage
    from sim.protocol.member import Member


class Connections:
    """The connections between all members of a world."""

    def __init__(self, members: Sequence[Member]) -> None:
        self._members = members
        self._new: set[tuple[int, int]] = set()
        """From whom to whom nothing was heard yet."""

    def begin(self, member: Member) -> None:
        """Connect a process that has just begun with the others."""
        for one in self._members:
            if one is not member:
                self._new |= {(one.slot, member.slot), (member.slot, one.slot)}
        connect(self._members, member)

    def carries(
        self, sender: Member, receiver: Member, lives: tuple[int, int], message: AnyMessage
    ) -> bool:
        """Whether a message that arrives now can be heard. `lives` are from when it was sent."""
        pair = sender.slot, receiver.slot
        if isinstance(message, Reminder | Introduction) and (
            lives != (sender.life, receiver.life) or not receiver.is_up or receiver.is_paused
        ):
            return False
        if isinstance(message, Reminder):
            self._new.discard(pair)
        elif pair in self._new:
            number = number_of(sender, receiver)
            if number is not None:  # Else it answers a stranger, who has called (M-5).
                sender.connected(number)  # It was lost: they connect again.
                return False
        return True
