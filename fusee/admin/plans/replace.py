"""Check whether a blank replica may replace a member."""

from fusee.admin.plans.add_learners import CannotJoin, check_new, check_unique, joined_as
from fusee.admin.status.group_view import CUT_OFF, NON_VOTING, GroupView, ReplicaRole, ReplicaView
from fusee.admin.status.members import largest_connected_set
lazy from fusee.log.superblock import Member
lazy from fusee.wire.admin_messages import StatusReply


def successor_of(view: GroupView, name: str, new: StatusReply) -> Member | None:
    """Return the row of `new` if it has already replaced the member `name`, else None.

    The member table does not record whom a member replaced. A member with another name counts as
    the replacement once `name` has left the table.
    """
    row = joined_as(view, new)
    is_still_there = any(one.name == name for one in new.members if one != row)
    return None if is_still_there else row


def check_old(view: GroupView, old: ReplicaView, new: StatusReply, *, is_sure: bool) -> None:
    """Check that the replica `new` may replace the member `old`. Raises `CannotJoin`."""
    if len(view.replicas) == 1:
        raise CannotJoin(
            f"{old.name} is the only replica and holds the only copy of the data: first add"
            " replicas with fusee cluster grow"
        )
    if (old.is_active or old.is_seen_by_peers) and not is_sure:
        raise CannotJoin(
            f"{old.name} answers and is an active member. To replace it anyway, add --yes, and"
            " never start it on its old directory again"
        )
    check_new(view, new, range(old.slot, old.slot + 1))
    check_unique([new if one.slot == old.slot else one for one in view.replicas])


def election_warning(view: GroupView, old: ReplicaView) -> str:
    """Return a warning if `old` is the primary and the others could not elect one, or else "".

    A learner shows only that it reaches the primary, so the next election cannot count on it. A
    member with a full disk does count, because replacing such members in turn is their remedy.
    """
    others = [one for one in view.replicas if one.slot != old.slot]
    voters = [one for one in others if one.is_reachable and one.status not in NON_VOTING]
    left = largest_connected_set([one for one in voters if CUT_OFF not in one.flags])
    if old.role is not ReplicaRole.PRIMARY or not others or len(left) >= view.quorum:
        return ""
    missing = " and ".join(one.name for one in others if one not in left)
    return (
        f"{old.name} is the primary, and the other members need the new replica to elect another."
        " If it cannot reach them, the group has no primary until you repair that path, or bring"
        f" back or reconnect {missing}"
    )


def check_again(
    now: GroupView, old: ReplicaView, new: StatusReply, row: Member, *, is_sure: bool
) -> None:
    """Check against a later poll that `row` may still replace `old`. Raises `CannotJoin`."""
    there = now.replicas[old.slot]
    if there.incarnation == row.incarnation:
        return
    if there.incarnation != old.incarnation:
        raise CannotJoin(
            f"{old.name} was replaced meanwhile, by {there.name} at {there.address}. Stop the"
            f" replica at {row.address}; see: fusee cluster status"
        )
    check_old(now, there, new, is_sure=is_sure)
