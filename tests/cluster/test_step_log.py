"""The demos' checks of where steps ran detect every kind of violation."""

from __future__ import annotations

from pathlib import Path

import pytest

from cluster.local.demo import prove_spread
from cluster.local.fleets_demo import prove_placement
from cluster.local.step_log import FILE_VARIABLE, StepLog, StepNote

PLACED, MOVED, NOT_REPEATED = (
    "each step ran in its fleet or pool",
    "open runs moved",
    "the move repeated no step",
)
BEFORE = [StepNote("shop-1", "price", "a/1/1", 1), StepNote("payments-1", "charge", "a/1/2", 1)]
DURING = [StepNote("shop-2", "price", "b/1/1", 1), StepNote("billing-1", "refund", "a/1/4", 1)]
AFTER = [StepNote("warehouse-1", "ship", "s/1/1", 1), StepNote("billing-2", "price", "c/1/1", 1)]


@pytest.mark.parametrize(
    ("before", "during", "after", "claims"),
    [
        (BEFORE, DURING, AFTER, []),
        ([*BEFORE, AFTER[1]], DURING, AFTER, [PLACED]),
        (BEFORE, DURING, [*AFTER, DURING[0]], [PLACED]),
        (BEFORE, [*DURING, StepNote("shop-1", "charge", "b/1/2", 1)], AFTER, [PLACED]),
        (BEFORE, DURING, [StepNote("billing-1", "ship", "s/1/1", 1)], [PLACED]),
        (BEFORE, DURING[:1], AFTER, [MOVED]),
        (BEFORE, [StepNote("shop-1", "refund", "a/1/4", 1), *DURING], AFTER, [NOT_REPEATED]),
        (BEFORE, [*DURING, StepNote("billing-1", "refund", "a/1/4", 2)], AFTER, []),
        (BEFORE, DURING, [*AFTER, DURING[1]], []),
    ],
    ids=[
        "right",
        "the new fleet too early",
        "the old fleet too late",
        "a charge outside the pool",
        "a shipment in Python",
        "no run in both fleets",
        "repeated by the move",
        "retried",
        "repeated after a later kill",
    ],
)
def test_the_checks_of_fleets(
    before: list[StepNote], during: list[StepNote], after: list[StepNote], claims: list[str]
) -> None:
    move = slice(len(before), len(before) + len(during))

    proofs = prove_placement([*before, *during, *after], move)

    assert [proof.claim for proof in proofs if proof.violations] == claims


def test_a_replica_without_steps_is_a_violation() -> None:
    notes = [StepNote(name, "price", "a/1/1", 1) for name in "aab"]

    assert prove_spread("ab", notes).violations == []
    assert prove_spread("abc", notes).violations == ["c ran no step"]


def test_a_line_is_read_once_it_is_complete(tmp_path: Path) -> None:
    log = StepLog(tmp_path)
    with Path(log.variables[FILE_VARIABLE]).open("ab", buffering=0) as file:
        file.write(b'{"process": "a", "step": "price", ')
        assert log.read() == []
        file.write(b'"key": "a/1/1", "attempt": 1}\n')

    assert log.read() == log.read() == [StepNote("a", "price", "a/1/1", 1)]
