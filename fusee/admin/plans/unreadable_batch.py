"""A batch that nobody can read, and of which nobody can prove that it was never acknowledged. Pure.

The group stops there and asks people (V-14). What they are told: which batch it is, what each
member says of it, and who has not been heard and may have it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from fusee.admin.status.group_view import NO_PART
from fusee.admin.status.replies import Reply
from fusee.wire.admin_messages import GiveUp

if TYPE_CHECKING:
    from collections.abc import Sequence

    from fusee.admin.status.group_view import GroupView, ReplicaView
    from fusee.admin.status.replies import Asked


class CannotDecide(Exception):
    """Nothing is given up; the text says why, and what to do."""


class OpenBatch(msgspec.Struct, frozen=True):
    """Where the log of the next view is open."""

    op: int
    hash: bytes
    last_op: int
    """Of the longest log among those that answer, doubts included: all between goes with it."""
    said: tuple[tuple[str, str], ...]
    """Name and word of each member that has reported."""
    silent: tuple[str, ...]
    """Members that do not answer, and might have it."""


def find_open(view: GroupView, asked: Sequence[Asked]) -> OpenBatch | None:
    """Return the batch that a group waits for a word about; None if nobody says so.

    Raises `CannotDecide` while a member answers that has not said yet what it has.
    """
    if view.primary is not None:
        return None
    standings = [one.standing for one in asked if isinstance(one, Reply)]
    ours = [one for one in standings if one.group_id == view.group_id and one.undecided is not None]
    if not ours:
        return None
    newest = max(ours, key=lambda one: one.view)
    assert newest.undecided is not None
    found = newest.undecided
    said = {opinion.slot: opinion.says for opinion in found.opinions}
    for one in view.replicas:
        if one.is_reachable and one.status not in NO_PART and one.slot not in said:
            raise CannotDecide(
                f"{one.name} answers, and has not said yet whether it has op {found.op:,}. It is in"
                f" status {one.status}: look again in a moment"
            )
    return OpenBatch(
        found.op,
        found.hash,
        max(max(one.head_op, one.undecided.doubt_op) for one in ours if one.undecided),
        tuple((one.name, said[one.slot]) for one in view.replicas if one.slot in said),
        tuple(one.name for one in view.replicas if one.slot not in said),
    )


def question_of(view: GroupView, found: OpenBatch) -> GiveUp:
    """Return what every member that answers is told."""
    return GiveUp(view.group_id, found.op, found.hash)


class DecisionOutcome(msgspec.Struct, frozen=True):
    """What is known of the batch once somebody leads."""

    is_dropped: bool
    """False where that is not known: who came back may have had it."""
    back: tuple[str, ...]
    """Members that were silent, and have been heard since."""
    away: tuple[str, ...]
    """Members that were silent, and do not follow the new log."""


def outcome_of(found: OpenBatch, now: GroupView, since_ms: float) -> DecisionOutcome:
    """Return what a look with a primary says of a batch that was open `since_ms` ago.

    A log that reaches the op proves nothing: the new view may have ordered another batch there.
    """
    assert now.primary is not None
    silent = [one for one in now.replicas if one.name in found.silent]
    back = tuple(one.name for one in silent if _was_heard(one, since_ms))
    # A primary leads once all that it inherited is committed.
    is_shorter = (now.commit_op or 0) < found.op
    away = tuple(one.name for one in silent if not one.does_its_part)
    return DecisionOutcome(is_shorter or not back, back, away)


def _was_heard(replica: ReplicaView, since_ms: float) -> bool:
    if replica.is_reachable:
        return replica.status not in NO_PART
    known = replica.last_known
    return known is not None and known.age_ms is not None and known.age_ms <= since_ms
