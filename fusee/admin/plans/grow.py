"""Assign slots to the blank replicas that grow a group. Does no I/O.

A group grows from one member to three, or from three to five. Both replicas join at once, because a
group always has an odd number of members.
"""

from collections.abc import Sequence

from fusee.admin.plans.add_learners import CannotJoin, check_new, check_unique, joined_as
from fusee.vr.quorum import GROUP_SIZES
lazy from fusee.admin.status.group_view import GroupView
lazy from fusee.log.superblock import Member
lazy from fusee.wire.admin_messages import StatusReply


def members_since(view: GroupView, new: Sequence[StatusReply]) -> tuple[Member, ...]:
    """Return the new replicas' rows if an earlier `grow` has already added them, else none."""
    rows = tuple(row for said in new if (row := joined_as(view, said)) is not None)
    size = max((len(said.members) for said in new), default=0)
    are_last = sorted(row.slot for row in rows) == [size - 2, size - 1]
    return rows if are_last and len(rows) == len(new) else ()


def slots_of(view: GroupView, new: Sequence[StatusReply]) -> list[int]:
    """Return the slot of each new replica, in their order. Raises `CannotJoin`."""
    count = len(view.replicas)
    next_size = next((size for size in GROUP_SIZES if size > count), None)
    if next_size is None:
        raise CannotJoin(f"{view.cluster} has {count} replicas, which is the maximum")
    if len(new) != next_size - count:
        raise CannotJoin(
            f"{view.cluster} has {count} {'replica' if count == 1 else 'replicas'} and grows to"
            f" {next_size}: name {next_size - count} new replicas, --with ADDRESS for each"
        )
    slots = range(count, next_size)
    for said in new:
        check_new(view, said, slots)
    check_unique([*view.replicas, *new])
    taken = {said.slot for said in new if said.group_id}
    free = iter([slot for slot in slots if slot not in taken])
    found = [said.slot if said.group_id else next(free, -1) for said in new]
    if sorted(found) != list(slots):
        raise CannotJoin(
            f"{' and '.join(said.name for said in new)} are reserved for the same slot: restart"
            " one of them on an empty directory"
        )
    return found
