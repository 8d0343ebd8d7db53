"""What the node of a group needs of the network."""

from typing import Protocol

lazy from fusee.log.superblock import Member
lazy from fusee.vr.messages import AnyMessage
lazy from fusee.vr.reconfig.members import MemberTable


class Transport(Protocol):
    """The connections to the other replicas. `fusee.io.net.peers.Peers` implements it."""

    def send(self, slot: int, message: AnyMessage) -> None:
        """Send a message now, or drop it."""
        ...

    def set_members(self, table: MemberTable, non_voters: tuple[Member, ...]) -> None:
        """Connect to the members of this table and to the non-voters from now on."""
        ...
