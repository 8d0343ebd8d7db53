"""Check the directories that must not act for the group. Only these may be refused.

- A replica that is not a member in an epoch neither votes nor is primary in it (M-4, M-7).
- A directory restored from an older copy is never accepted as its member, and does not open again
  once the others have detected it (L-5).
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from fusee.log.superblock import Role
from fusee.vr.messages import Commit, DoViewChange, ExitView, Introduction, Prepare, StartView

if TYPE_CHECKING:
    from collections.abc import Mapping

    from fusee.log.superblock import Member
    from fusee.vr.messages import AnyMessage
    from sim.cluster.machine import Machine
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
    elif type(message) is Introduction and process.world.is_set_back and not message.fault:
        return f"replica {process.world.slot} was set back, and passes for its member (L-5)"
    return None


def reason_to_refuse(machine: Machine) -> str | None:
    """Return why a machine must not open the directory that it has, as a mark; None if it must."""
    if machine.own_disk is not None:
        return "refused:of-another"
    superblock = machine.platters.superblock
    if machine.is_set_back and superblock is not None and superblock.role is Role.BARRED:
        return "refused:set-back"
    return None
