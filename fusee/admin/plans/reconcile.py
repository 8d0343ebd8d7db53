"""Choose the next change that brings a group's members to a wanted list. Does no I/O.

The choice depends on one poll alone, so the command keeps no state and may be interrupted anywhere.
Each change is one that the group's own quorum commits, so none can lose data (AD-25).
"""

from collections.abc import Collection, Mapping, Sequence
from typing import Literal

import msgspec

from fusee.admin.plans.add_learners import CannotJoin
from fusee.admin.plans.shrink import SIZE_AFTER, check_size, check_staying
from fusee.admin.status.group_view import NON_VOTING, RESERVED, SET_BACK, GroupView
from fusee.admin.status.replies import PollResult, Reply
from fusee.base.addresses import split_address
from fusee.wire.admin_messages import ReplicaCondition, StatusReply


class Change(msgspec.Struct, frozen=True):
    """One change of the members, named after the command that makes it."""

    action: Literal["replace", "grow", "shrink"]
    replicas: tuple[str, ...]


class Wait(msgspec.Struct, frozen=True):
    """An obstacle that may pass without an operator."""

    text: str
    is_table_right: bool = False
    """The group works and has the wanted members, but one of them may have lost its directory."""


def next_step(
    view: GroupView, asked: Sequence[PollResult], wanted: Mapping[str, str]
) -> Change | Wait | None:
    """Return what to do next, or None if the group has the wanted members. Raises `CannotJoin`.

    `wanted` maps names to addresses. `asked` is the poll of `view`, and covers those addresses.
    """
    reports, absent = _reports_of(asked, wanted)
    if view.primary is None:
        _check_data_exists(view, reports, wanted)
        return Wait("; ".join([view.reasons[0].text, *absent.values()]))
    joining = [name for name in wanted if view.named(name) is None]
    leaving = [one.name for one in view.replicas if one.name not in wanted]
    _check_list(view, wanted, joining, leaving)
    _check_members(view, wanted)
    members = {one.incarnation for one in view.replicas}
    new = {name: said for name, said in reports.items() if said.incarnation not in members}
    for name, said in new.items():
        _check_new(said, wanted[name])
    if lost := [name for name in new if name not in joining]:
        return Change("replace", (lost[0],))
    if leaving:
        return _shrink(view, leaving)
    if silent := [absent[name] for name in joining if name in absent]:
        return Wait("; ".join(silent))
    if joining:
        # An interrupted command may have reserved two of four for the next slots.
        return Change("grow", tuple(sorted(joining, key=lambda name: not new[name].group_id)[:2]))
    idle = [
        f"{one.name} is in status {one.status}" for one in view.replicas if one.status in NON_VOTING
    ]
    late = [*absent.values(), *idle]
    return Wait("; ".join(late), is_table_right=True) if late else None


def _reports_of(
    asked: Sequence[PollResult], wanted: Mapping[str, str]
) -> tuple[dict[str, StatusReply], dict[str, str]]:
    """Return the status of each wanted replica that answers, and why each other one does not."""
    by_address = {one.address: one for one in asked}
    reports: dict[str, StatusReply] = {}
    absent: dict[str, str] = {}
    for name, address in wanted.items():
        there = by_address[address]
        if not isinstance(there, Reply):
            absent[name] = f"{name}: {there.text}"
        elif there.report.name != name:  # A cached host name may lead to a reused IP address.
            absent[name] = f"{name}: {there.report.name} answers at {address}"
        else:
            reports[name] = there.report
    return reports, absent


def _check_data_exists(
    view: GroupView, reports: Mapping[str, StatusReply], wanted: Mapping[str, str]
) -> None:
    """Refuse if so many directories are empty that no quorum can come back."""
    blank = [name for name, said in reports.items() if said.status == ReplicaCondition.BLANK]
    if not view.is_initialised and len(blank) == len(wanted):
        raise CannotJoin(
            f"no replica belongs to a group, and this command creates none. If {view.cluster} has"
            " lost its directories, bring them back or restore its backup. If it is new, run:"
            " fusee cluster init"
        )
    _check_members(view, blank)
    lost = [one.name for one in view.replicas if one.name in blank]
    if len(view.replicas) - len(lost) < view.quorum:
        raise CannotJoin(
            f"{' and '.join(lost)} have lost their directories, so the other replicas may lack"
            " acknowledged data. Bring the directories back, or see what would be lost with: fusee"
            " cluster recover"
        )


def _check_list(
    view: GroupView, wanted: Mapping[str, str], joining: Sequence[str], leaving: Sequence[str]
) -> None:
    """Refuse a list that growing or shrinking cannot give."""
    if joining and leaving:
        raise CannotJoin(
            f"the list adds {' and '.join(joining)} and also drops {' and '.join(leaving)}. Correct"
            f" it, or first run: fusee cluster replace {leaving[0]} --with {wanted[joining[0]]}"
        )
    if leaving and len(wanted) < SIZE_AFTER:
        raise CannotJoin("a group cannot shrink to one replica: list three")
    for one in view.replicas:
        if split_address(wanted.get(one.name, one.address)) != split_address(one.address):
            raise CannotJoin(
                f"the group has {one.name} at {one.address}. Correct the list, or first run: fusee"
                f" cluster set-address {one.name}={wanted[one.name]}"
            )


def _check_members(view: GroupView, names: Collection[str]) -> None:
    """Refuse if one of these members needs an operator."""
    for one in view.replicas:
        if one.name in names and RESERVED in one.flags:
            raise CannotJoin(
                f"{one.name} waits for an init that was interrupted: repeat fusee cluster init"
            )
        if one.name in names and one.trouble == SET_BACK:
            raise CannotJoin(
                f"{one.name} has an older copy of its directory: start it on an empty directory"
            )


def _check_new(said: StatusReply, address: str) -> None:
    """Refuse a replica that has data of its own, or would join under another address."""
    if said.status not in (ReplicaCondition.BLANK, ReplicaCondition.LEARNER):
        raise CannotJoin(
            f"{said.name} at {address} has the directory of a former member or of another group:"
            " start it on an empty directory"
        )
    if split_address(said.address) != split_address(address):
        raise CannotJoin(
            f"{said.name} is configured with the address {said.address}, not {address}: correct"
            " its configuration or the list"
        )


def _shrink(view: GroupView, leaving: Sequence[str]) -> Change | Wait:
    check_size(view)
    try:
        check_staying(view, leaving)
    except CannotJoin as obstacle:  # A replica that stays may be restarting.
        return Wait(str(obstacle))
    return Change("shrink", tuple(leaving))
