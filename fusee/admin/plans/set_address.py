"""Check whether members may get new addresses. Does no I/O.

A member is its directory, wherever that runs (M-10). The group records a new address only if that
directory answers there, is configured with it, and runs nowhere else (L-9).
"""

from collections.abc import Mapping, Sequence

from fusee.admin.plans.add_learners import CannotJoin
from fusee.admin.status.replies import NoReply, PollResult, Reply
from fusee.base.addresses import split_address
from fusee.log.superblock import Member
lazy from fusee.admin.status.group_view import GroupView, ReplicaView


def table_of(view: GroupView) -> tuple[Member, ...]:
    """Return the group's member table."""
    return tuple(Member(one.slot, one.name, one.address, one.incarnation) for one in view.replicas)


def table_with(
    view: GroupView, asked: Sequence[PollResult], wanted: Mapping[str, str]
) -> tuple[Member, ...]:
    """Return the member table with the `wanted` addresses, by name. Raises `CannotJoin`.

    `asked` is the poll that `view` comes from. It includes the wanted addresses.
    """
    check_no_copies(view, asked)
    found = {one.address: one for one in asked}
    members = tuple(
        Member(
            one.slot, one.name, _new_address(view, one, found[wanted[one.name]]), one.incarnation
        )
        if one.name in wanted and split_address(wanted[one.name]) != split_address(one.address)
        else row
        for one, row in zip(view.replicas, table_of(view), strict=True)
    )
    names: dict[tuple[str, int], str] = {}
    for one in members:
        other = names.setdefault(split_address(one.address), one.name)
        if other != one.name:
            raise CannotJoin(
                f"{other} and {one.name} would both have the address {one.address}. If both have"
                " moved, name both"
            )
    if members != table_of(view):
        _check_releases(view, asked)
    return members


def _new_address(view: GroupView, member: ReplicaView, there: PollResult) -> str:
    """Return a member's new address as its configuration spells it. Raises `CannotJoin`."""
    name, address = member.name, there.address
    if isinstance(there, NoReply):
        raise CannotJoin(
            f"{there.text}. First start {name} on its directory, with {address} as its address in"
            " the configuration"
        )
    said = there.report
    if not said.members:
        raise CannotJoin(
            f"the replica at {address} has an empty directory. Start {name} on its own directory."
            f" If that is lost, run: fusee cluster replace {name} --with {address}"
        )
    if said.group_id != view.group_id:
        raise CannotJoin(f"the replica at {address} belongs to group {said.group_id.hex()[:8]}")
    if said.incarnation != member.incarnation:
        what = "a directory that is no member" if said.name == name else said.name
        raise CannotJoin(f"{address} leads to {what}, and not to the member {name}")
    if not said.configured_address:
        raise _older_release(name)
    if split_address(said.configured_address) != split_address(address):
        raise CannotJoin(
            f"{name} answers at {address}, but is configured with {said.configured_address}. Give"
            " that address, or correct its configuration and restart it"
        )
    return said.configured_address


def replies_of_members(view: GroupView, asked: Sequence[PollResult]) -> list[Reply]:
    """Return the replies that come from the directories of members, at whichever address."""
    members = {one.incarnation for one in view.replicas}
    return [
        one
        for one in asked
        if isinstance(one, Reply)
        and one.report.members
        and one.report.group_id == view.group_id
        and one.report.incarnation in members
    ]


def check_no_copies(view: GroupView, asked: Sequence[PollResult]) -> None:
    """Check that no two processes answer as one member. Raises `CannotJoin`."""
    first: dict[bytes, Reply] = {}
    for one in replies_of_members(view, asked):
        other = first.setdefault(one.report.incarnation, one)
        if other.report.start_id != one.report.start_id:
            places = " and at ".join(sorted((other.address, one.address)))
            raise CannotJoin(
                f"{one.report.name} runs twice, at {places}, so one directory is a copy. Stop both,"
                " keep only the directory that was last in the group, and start the replica on it"
                " at the new address"
            )


def _check_releases(view: GroupView, asked: Sequence[PollResult]) -> None:
    for one in replies_of_members(view, asked):
        if not one.report.configured_address:
            raise _older_release(one.report.name)


def _older_release(name: str) -> CannotJoin:
    return CannotJoin(f"{name} runs a release that cannot change addresses: upgrade Fusee on it")
