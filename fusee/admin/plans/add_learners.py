"""Blank replicas become members of a group that goes on: what is asked of whom.

    reserved ──> learner, with the present table ──> member, once the group has decided so

Each step is found done when the same command comes again, so it may end anywhere.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.log.superblock import Member
from fusee.vr.reconfig.members import FIRST_EPOCH
from fusee.wire.admin_messages import (
    BecomeLearner,
    GroupCreated,
    Replaced,
    ReplicaCondition,
    RequestRefusal,
    RequestRefusalReason,
    Reserve,
    Reserved,
)

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Sequence

    from fusee.admin.status.group_view import GroupView, ReplicaView
    from fusee.wire.admin_messages import Answer, Question, StatusReply

    Ask = Callable[[Question], Awaitable[Answer]]
    """Asks the replica that is to be the new member."""

_COMES_TO_NOTHING = (RequestRefusalReason.NOT_LEADING, RequestRefusalReason.OTHER_EPOCH)
"""Refusals that another look may answer."""


class CannotJoin(Exception):
    """The members stay as they are; the text says why, and what to do."""


class JoinTimeout(Exception):
    """The members are as before when the time is up; the text says who was waited for."""


def joined_as(view: GroupView, new: StatusReply) -> Member | None:
    """Return the row of a replica that is a member, unless the members have never changed."""
    if new.group_id != view.group_id or new.epoch <= FIRST_EPOCH:
        return None
    is_in_view = any(one.incarnation == new.incarnation for one in view.replicas)
    if view.epoch > new.epoch and not is_in_view:
        return None  # It was replaced itself, and has not heard of it.
    return next((one for one in new.members if one.incarnation == new.incarnation), None)


def check_new(view: GroupView, new: StatusReply, slots: range) -> None:
    """Check that a replica may learn, to have one of these slots. Raises `CannotJoin`."""
    if new.cluster != view.cluster:
        raise CannotJoin(f"{new.name} is of cluster {new.cluster}, not of {view.cluster}")
    if new.readable_level < view.format_level:
        raise CannotJoin(
            f"{view.cluster} has committed format level {view.format_level}, and {new.name} reads"
            f" only level {new.readable_level}: upgrade Fusee on it"
        )
    is_ours = new.group_id == view.group_id and new.slot in slots
    is_waiting = (
        new.status == ReplicaCondition.BLANK and not new.has_log and (is_ours or not new.group_id)
    )
    if not is_waiting and not (is_ours and new.status == ReplicaCondition.LEARNER):
        raise CannotJoin(
            f"{new.name} is in status {new.status}, and not blank: begin with an empty directory"
        )


def check_apart(replicas: Sequence[ReplicaView | StatusReply]) -> None:
    """Check that these can be in one table, before anybody is reserved. Raises `CannotJoin`."""
    for what in ("name", "address"):
        values = [getattr(one, what) for one in replicas]
        twice = next((value for value in values if values.count(value) > 1), None)
        if twice is not None:
            raise CannotJoin(f"two replicas would have the {what} {twice}")


async def teach(view: GroupView, slot: int, new: StatusReply, ask: Ask) -> Member:
    """Let a blank replica take the log of the group; return what it is to be in the table.

    Raises `CannotJoin` where it refuses, and what `ask` raises.
    """
    if new.status == ReplicaCondition.LEARNER:
        return Member(slot, new.name, new.address, new.incarnation)
    reserved = await ask(Reserve(view.group_id, slot))
    if not isinstance(reserved, Reserved):
        raise _refused(reserved)
    own = Member(slot, new.name, new.address, reserved.incarnation)
    members = tuple(
        Member(one.slot, one.name, one.address, one.incarnation) for one in view.replicas
    )
    answer = await ask(
        BecomeLearner(view.group_id, view.epoch, members, own, format_level=view.format_level)
    )
    if not isinstance(answer, GroupCreated):
        raise _refused(answer)
    return own


def epoch_of(answer: Answer) -> int | None:
    """Return since which epoch the new ones are members; None if the group must be looked at again.

    Raises `CannotJoin` for a refusal that stays one, and `JoinTimeout`.
    """
    if isinstance(answer, Replaced):
        return answer.epoch
    if isinstance(answer, RequestRefusal) and answer.reason in _COMES_TO_NOTHING:
        return None
    if isinstance(answer, RequestRefusal) and answer.reason == RequestRefusalReason.NOT_NEAR:
        raise JoinTimeout(answer.text)
    raise _refused(answer)


def _refused(answer: Answer) -> CannotJoin:
    text = (
        answer.text
        if isinstance(answer, RequestRefusal)
        else f"it answered with {type(answer).__name__}"
    )
    return CannotJoin(f"{text}. What was done stays: see to that, and run it again")
