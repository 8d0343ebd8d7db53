"""The steps that add blank replicas to a running group.

A replica is reserved for a slot, becomes a learner that knows the current member table, and becomes
a member when the group commits the change. Each step is idempotent, so the command may be
interrupted anywhere and repeated.
"""

from collections.abc import Awaitable, Callable, Sequence

from fusee.admin.status.group_view import WRONG_KEYS, GroupView, ReplicaView
from fusee.base.replica_settings import is_of_server, mode_of
from fusee.log.superblock import Member
from fusee.vr.reconfig.members import FIRST_EPOCH
from fusee.wire.admin_messages import (
    Answer,
    BecomeLearner,
    GroupCreated,
    Question,
    Replaced,
    ReplicaCondition,
    RequestRefusal,
    RequestRefusalReason,
    Reserve,
    Reserved,
    StatusReply,
)

type Ask = Callable[[Question], Awaitable[Answer]]
"""Sends a request to the new replica."""

_RETRIED = (RequestRefusalReason.NOT_LEADING, RequestRefusalReason.OTHER_EPOCH)
"""Refusals after which the command polls the group and retries."""


class CannotJoin(Exception):
    """The membership was not changed. The message says why, and what to do."""


class JoinTimeout(Exception):
    """The membership did not change in time. The message names the learner that was late."""


def joined_as(view: GroupView, new: StatusReply) -> Member | None:
    """Return a replica's row if a membership change has already made it a member."""
    if new.group_id != view.group_id or new.epoch <= FIRST_EPOCH:
        return None
    is_in_view = any(one.incarnation == new.incarnation for one in view.replicas)
    if view.epoch > new.epoch and not is_in_view:
        return None  # It has since been replaced, and does not know it.
    return next((one for one in new.members if one.incarnation == new.incarnation), None)


def check_new(view: GroupView, new: StatusReply, slots: range) -> None:
    """Check that a replica may become a learner for one of `slots`. Raises `CannotJoin`."""
    if new.cluster != view.cluster:
        raise CannotJoin(f"{new.name} belongs to cluster {new.cluster}, not to {view.cluster}")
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
            f"{new.name} already has data or another reservation (its status is {new.status}):"
            " start it on an empty directory"
        )
    if new.is_full or new.is_store_stuck:
        raise CannotJoin(
            f"{new.name} cannot keep writing: free space on its disk, or start it on another disk"
        )
    _check_mode(view, new)
    _check_key(view, new)


def _check_mode(view: GroupView, new: StatusReply) -> None:
    """Refuse a server in a group of engines, and an engine in a group of servers.

    A group that already has both takes either, because a replacement may be its remedy.
    """
    mode, modes = mode_of(new.settings), {one.mode for one in view.replicas if one.mode}
    if mode and modes and mode not in modes:
        raise CannotJoin(
            f"{new.name} is {mode}, but each replica of {view.cluster} is {modes.pop()}: start it"
            " as the others are started, and repeat the command"
        )


def _check_key(view: GroupView, new: StatusReply) -> None:
    """Refuse a replica that lacks the key with which the group encrypts.

    A release that does not name its keys is trusted to have any, and a server needs none.
    """
    if new.settings is None or is_of_server(new.settings):
        return
    deciding = view.replicas if view.primary is None else (view.replicas[view.primary.slot],)
    for one in deciding:
        if one.key_id and WRONG_KEYS not in one.flags and one.key_id not in new.settings.key_ids:
            raise CannotJoin(
                f"{new.name} lacks the encryption key {one.key_id}, which {view.cluster} uses:"
                f" give it the key file of {one.name}, restart it, and repeat the command"
            )


def check_unique(replicas: Sequence[ReplicaView | StatusReply]) -> None:
    """Check that names and addresses are unique, before any reservation. Raises `CannotJoin`."""
    for what in ("name", "address"):
        values = [getattr(one, what) for one in replicas]
        twice = next((value for value in values if values.count(value) > 1), None)
        if twice is not None:
            raise CannotJoin(f"two replicas would have the {what} {twice}")


async def make_learner(view: GroupView, slot: int, new: StatusReply, ask: Ask) -> Member:
    """Make a blank replica a learner of the group. Return its future row in the member table.

    Raises `CannotJoin` if the replica refuses, and whatever `ask` raises.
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
    """Return the epoch in which the learners became members, or None if the caller must retry.

    Raises `CannotJoin` for a permanent refusal, and `JoinTimeout`.
    """
    if isinstance(answer, Replaced):
        return answer.epoch
    if isinstance(answer, RequestRefusal) and answer.reason in _RETRIED:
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
    return CannotJoin(f"{text}. Fix that and repeat the command; it resumes where it stopped")
