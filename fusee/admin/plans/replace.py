"""Whether a blank replica may take the place of a member."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.admin.plans.add_learners import CannotJoin, check_apart, check_new, joined_as

if TYPE_CHECKING:
    from fusee.admin.status.group_view import GroupView, ReplicaView
    from fusee.log.superblock import Member
    from fusee.wire.admin_messages import StatusReply


def successor_of(view: GroupView, name: str, new: StatusReply) -> Member | None:
    """Return the row of who answers with `new`, if nothing is left to do for a replacement.

    No table says whose place a member took: one of another name counts once `name` is gone.
    """
    row = joined_as(view, new)
    is_still_there = any(one.name == name for one in new.members if one != row)
    return None if is_still_there else row


def check_old(view: GroupView, old: ReplicaView, new: StatusReply, *, is_sure: bool) -> None:
    """Check that a member may be replaced by who answers with `new`. Raises `CannotJoin`."""
    if len(view.replicas) == 1:
        raise CannotJoin(
            f"{old.name} is the only replica, and all there is lies on its disk: let others join"
            " it first, by fusee cluster grow"
        )
    if old.does_its_part and not is_sure:
        raise CannotJoin(
            f"{old.name} answers and does its part. To replace it all the same: --yes. It must not"
            " be started again on its old directory then"
        )
    check_new(view, new, range(old.slot, old.slot + 1))
    check_apart([new if one.slot == old.slot else one for one in view.replicas])


def check_again(
    now: GroupView, old: ReplicaView, new: StatusReply, row: Member, *, is_sure: bool
) -> None:
    """Check that a later look still allows to put `row` in for `old`. Raises `CannotJoin`."""
    there = now.replicas[old.slot]
    if there.incarnation == row.incarnation:
        return
    if there.incarnation != old.incarnation:
        raise CannotJoin(
            f"{old.name} was replaced meanwhile, by {there.name} at {there.address}. End the one"
            f" at {row.address}; see: fusee cluster status"
        )
    check_old(now, there, new, is_sure=is_sure)
