"""Describe a batch that no replica can read but that may have been acknowledged. Does no I/O.

A view change stops at such a batch and waits for an operator (V-14). The operator needs to know
which batch it is, what each member reports about it, and which absent members may still hold it.
"""

from collections.abc import Sequence

import msgspec

from fusee.admin.status.group_view import NON_VOTING, GroupView, ReplicaView
from fusee.admin.status.replies import PollResult, Reply
from fusee.wire.admin_messages import GiveUp


class CannotDecide(Exception):
    """No batch was dropped. The message says why, and what to do."""


class UnreadableBatch(msgspec.Struct, frozen=True):
    """The unreadable batch that blocks the next view."""

    op: int
    hash: bytes
    last_op: int
    """The last op that a responding replica may hold. All ops up to it are dropped too."""
    said: tuple[tuple[str, str], ...]
    """The name and the report of each member that has reported."""
    silent: tuple[str, ...]
    """The members that do not answer, and may hold the batch."""


def find_unreadable_batch(view: GroupView, asked: Sequence[PollResult]) -> UnreadableBatch | None:
    """Return the batch that awaits an operator's decision, or None if no replica reports one.

    Raises `CannotDecide` if a member answers but has not yet reported whether it holds the batch.
    """
    if view.primary is not None:
        return None
    reports = [one.report for one in asked if isinstance(one, Reply)]
    ours = [one for one in reports if one.group_id == view.group_id and one.undecided is not None]
    if not ours:
        return None
    newest = max(ours, key=lambda one: one.view)
    assert newest.undecided is not None
    found = newest.undecided
    said = {opinion.slot: opinion.says for opinion in found.opinions}
    for one in view.replicas:
        if one.is_reachable and one.status not in NON_VOTING and one.slot not in said:
            raise CannotDecide(
                f"{one.name} answers, but has not yet reported whether it has op {found.op:,}. It"
                f" is in status {one.status}: try again in a moment"
            )
    return UnreadableBatch(
        found.op,
        found.hash,
        max(max(one.head_op, one.undecided.doubt_op) for one in ours if one.undecided),
        tuple((one.name, said[one.slot]) for one in view.replicas if one.slot in said),
        tuple(one.name for one in view.replicas if one.slot not in said),
    )


def question_of(view: GroupView, found: UnreadableBatch) -> GiveUp:
    """Return the request that tells a member to drop the batch."""
    return GiveUp(view.group_id, found.op, found.hash)


class DecisionOutcome(msgspec.Struct, frozen=True):
    """What is known about the batch once the group has a primary."""

    is_dropped: bool
    """False if that is unknown, because a member that came back may have held the batch."""
    back: tuple[str, ...]
    """The members that were absent and have since been heard from."""
    away: tuple[str, ...]
    """The members that were absent and do not follow the new primary."""


def outcome_of(found: UnreadableBatch, now: GroupView, since_ms: float) -> DecisionOutcome:
    """Work out what became of a batch that blocked the group `since_ms` ago.

    A log that reaches the op proves nothing: the new view may have put another batch there.
    """
    assert now.primary is not None
    silent = [one for one in now.replicas if one.name in found.silent]
    back = tuple(one.name for one in silent if _was_heard(one, since_ms))
    # A primary reports itself as leading only after all inherited batches are committed.
    is_shorter = (now.commit_op or 0) < found.op
    away = tuple(one.name for one in silent if not one.is_active)
    return DecisionOutcome(is_shorter or not back, back, away)


def _was_heard(replica: ReplicaView, since_ms: float) -> bool:
    if replica.is_reachable:
        return replica.status not in NON_VOTING
    known = replica.last_known
    return known is not None and known.age_ms is not None and known.age_ms <= since_ms
