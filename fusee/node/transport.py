"""What the node of a group needs of the network."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from fusee.log.superblock import Member
    from fusee.vr.messages import AnyMessage
    from fusee.vr.reconfig.members import MemberTable


class Transport(Protocol):
    """The way to the other members; `fusee.io.net.peers.Peers`."""

    def send(self, slot: int, message: AnyMessage) -> None:
        """Send a message now or never."""
        ...

    def meet(self, table: MemberTable, guests: tuple[Member, ...]) -> None:
        """Speak with the members of this table from now on, and with guests."""
        ...
