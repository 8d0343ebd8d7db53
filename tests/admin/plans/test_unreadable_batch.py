"""The plan names the unreadable batch, each replica's report, and replicas to restart."""

from __future__ import annotations

import pytest

from fusee.admin.plans.unreadable_batch import (
    CannotDecide,
    UnreadableBatch,
    find_unreadable_batch,
    question_of,
)
from fusee.admin.status.evaluate import evaluate_group
from fusee.wire.admin_messages import BlockingBatch, GiveUp, MemberBatchState, ReplicaCondition
from tests.support.fakes.replica_statuses import GROUP, blank, dead, heard, standing

HASH = b"h" * 16


def changing(slot: int, *said: int, view: int = 14, op: int = 9, **changes):
    """A replica in a view change; one that was to lead a view has heard what some said."""
    opinions = tuple(MemberBatchState(one, "damaged") for one in said)
    found = BlockingBatch(op, HASH, opinions) if said else None
    status = {"status": ReplicaCondition.VIEW_CHANGE, "is_leading": False, "undecided": found}
    return heard(standing(slot, view=view, op=op + 2, **(status | changes)))


def look(*asked):
    view = evaluate_group(asked)
    assert view is not None
    return view, find_unreadable_batch(view, asked)


def test_what_is_open_is_told_by_whoever_was_to_lead_last():
    view, found = look(changing(0, 0, 1), changing(1, 1, op=8, view=13), dead(2))
    assert found == UnreadableBatch(9, HASH, 11, (("r0", "damaged"), ("r1", "damaged")), ("r2",))
    assert question_of(view, found) == GiveUp(GROUP, 9, HASH)
    assert view.reasons[0].code == "undecided"


def test_what_a_replica_is_in_doubt_about_may_be_lost_too():
    doubting = changing(1, undecided=BlockingBatch(9, HASH, doubt_op=14), view=13)
    found = look(changing(0, 0, 1), doubting, dead(2))[1]
    assert found is not None
    assert found.last_op == 14


def test_nothing_is_open_while_somebody_leads_or_nobody_says_so():
    assert look(*(heard(standing(slot)) for slot in range(3)))[1] is None
    assert look(changing(0), changing(1), dead(2))[1] is None


def test_who_is_there_speaks_first():
    late = changing(2, status=ReplicaCondition.RECOVERING)
    with pytest.raises(
        CannotDecide, match="r2 answers, but has not yet reported whether it has op 9"
    ):
        look(changing(0, 0, 1), changing(1), late)
    gone = heard(blank(2))
    found = look(changing(0, 0, 1), changing(1), gone)[1]
    assert found is not None
    assert found.silent == ("r2",)
