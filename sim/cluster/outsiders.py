"""Directories that must not act for the group.

M-4, M-7  who is not in the table of an epoch neither votes nor leads in it
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from fusee.vr.messages import Commit, DoViewChange, ExitView, Prepare, StartView

if TYPE_CHECKING:
    from collections.abc import Mapping

    from fusee.log.superblock import Member
    from fusee.vr.messages import AnyMessage
    from sim.cluster.process import ReplicaProcess

OF_MEMBERS: Final = frozenset((Commit, DoViewChange, ExitView, Prepare, StartView))


def out_of_turn(
    process: ReplicaProcess, message: AnyMessage, tables: Mapping[int, tuple[Member, ...]]
) -> str | None:
    """Return what is wrong with a message that its sender has no right to."""
    if type(message) in OF_MEMBERS and message.epoch in tables:
        incarnation = process.node.node.replica.state.incarnation
        if all(member.incarnation != incarnation for member in tables[message.epoch]):
            return (
                f"replica {process.world.slot} sends {type(message).__name__} in epoch"
                f" {message.epoch}, of which it is no member (M-4)"
            )
    return None
