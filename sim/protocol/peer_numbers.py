"""Map a sender to the peer number that the receiver uses for it, as real connections do (L-2).

A replica addresses peers by their numbers in its own table of members and non-voters. A sender has
the number that the *receiver's* table gives its incarnation. A sender that is not in that table is
admitted only if it knows a later table (M-5).
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from fusee.log.superblock import Member as Row

if TYPE_CHECKING:
    from collections.abc import Sequence

    from fusee.vr.messages import AnyMessage
    from sim.protocol.member import Member

STRANGERS_FROM: Final = 100


def row_of(slot: int, directory: int) -> Row:
    """Return the row of a directory in a table of members."""
    incarnation = bytes([directory + 1]) * 16
    return Row(slot, f"m{directory}", f"m{directory}:7001", incarnation)


def member_table(members: int) -> tuple[Row, ...]:
    """Return the members of a group that is tried."""
    return tuple(row_of(slot, slot) for slot in range(members))


def receiver_of(members: Sequence[Member], sender: int, to: int) -> Member | None:
    """Return whom a member means by a number."""
    if to >= STRANGERS_FROM:
        return members[to - STRANGERS_FROM]
    wanted = members[sender].numbers.get(to)
    for one in members:
        if one.disk.incarnation == wanted:
            return one
    return None


def number_for(receiver: Member, sender: Member, message: AnyMessage) -> int | None:
    """Return as whom a member hears another one; None if it does not let it in."""
    number = number_of(receiver, sender)
    if number is None and receiver.is_up and message.epoch > receiver.state.epoch:
        return STRANGERS_FROM + sender.slot
    return number


def number_of(member: Member, other: Member) -> int | None:
    """Return the number that a member has for another one."""
    for number, incarnation in member.numbers.items():
        if incarnation == other.disk.incarnation:
            return number
    return None


def connect(members: Sequence[Member], member: Member) -> None:
    """Let the others know a process as another one than before, and it them (RM-2)."""
    for other in members:
        if other is not member and other.is_up:
            for one, to in ((member, other), (other, member)):
                number = number_of(one, to)
                if number is not None:
                    one.connected(number)
