"""`fusee cluster decide` reports a batch's state only from the latest poll."""

from __future__ import annotations

import pytest

from fusee.wire.admin_messages import (
    BlockingBatch,
    MemberBatchState,
    OperationStarted,
    PeerReport,
    ReplicaCondition,
)
from tests.support.fakes.fake_replicas import staged

DROP = ("cluster", "decide", "--drop-op", 9, "--accept-data-loss")


@pytest.mark.parametrize(
    ("silent_one", "op", "is_dropped", "is_warned_of"),
    [
        ("stays away", 11, True, True),
        ("follows", 11, False, False),
        ("follows", 8, True, False),
        ("is heard by the others", 11, False, True),
    ],
)
def test_a_batch_is_called_dropped_only_if_nobody_can_have_brought_it(
    fusee, silent_one, op, is_dropped, is_warned_of
):
    found = BlockingBatch(
        9, b"h" * 16, (MemberBatchState(0, "damaged"), MemberBatchState(1, "damaged"))
    )
    with staged(op=op, status=ReplicaCondition.VIEW_CHANGE, is_leading=False, peers=()) as group:
        group.change([0], undecided=found)
        group.change([2], status=ReplicaCondition.STOPPED)
        if silent_one != "follows":
            group.kill(2)

        def answer(slot, question):
            group.change(range(3), status=ReplicaCondition.NORMAL, undecided=None)
            heard_ms = 0 if silent_one == "is heard by the others" else None
            group.change([0], is_leading=True, peers=(PeerReport(2, heard_ms=heard_ms),))
            return OperationStarted()

        group.on_question = answer
        result = fusee(*DROP, "--seed", group.addresses[0])
    assert result.exit_code == 0
    assert ("the log continues after op 8" in result.stdout) == is_dropped
    assert ("r2 came back meanwhile, so op 9 may have been kept" in result.stdout) != is_dropped
    assert ("start r2 on its directory again" in result.stderr) == is_warned_of


def test_a_committed_batch_is_not_dropped_and_the_way_out_is_named(fusee):
    with staged(op=8, status=ReplicaCondition.VIEW_CHANGE, is_leading=False, peers=()) as group:
        group.change([0], head_op=11, commit_op=11, damaged_ops=(9,))
        group.kill(2)
        result = fusee(*DROP, "--seed", group.addresses[0])
    assert result.exit_code == 4
    assert "no replica can read op 9, which is committed" in result.stderr
    assert "fusee cluster recover" in result.stderr
