"""The judge of a group detects every kind of violation."""

from __future__ import annotations

import json

import pytest

from cluster.local.judge import prove
from cluster.local.load import Ledger
from examples.checkout.proofs import read_calls

RECEIPT = {"charge": "ch_1", "settlement": "cap_1", "shipped": True}


def call(kind: str, key: str, answer: str, order: str = "order-1", **more) -> str:
    content = {"order": order, "amount": more.pop("amount", "9.90")}
    entry = {"kind": kind, "key": key, "input": content, "status": 200, "id": answer}
    return json.dumps(entry | more)


GOOD = [call("charge", "order-1/1/2", "ch_1"), call("capture", "order-1/1/5", "cap_1")]


def broken(lines: list[str], **changes) -> list[str]:
    ledger = Ledger({"order-1"}, {"order-1"}, {"order-1": RECEIPT})
    for name, value in changes.items():
        setattr(ledger, name, value)
    return [proof.claim for proof in prove(ledger, read_calls(lines)) if proof.violations]


def test_an_order_that_went_well_breaks_nothing():
    assert broken(GOOD) == []


def test_an_acknowledged_order_that_never_ended_is_lost():
    assert broken(GOOD, acknowledged={"order-1", "order-2"}) == [
        "every acknowledged order finished"
    ]


def test_an_order_that_nobody_acknowledged_may_be_lost_or_done():
    placed = {"order-1", "order-2"}

    assert broken(GOOD, placed=placed) == []
    assert broken([*GOOD, call("charge", "order-2/1/2", "ch_2", "order-2")], placed=placed) == []


def test_a_receipt_for_another_charge_than_the_one_made_is_untrue():
    assert broken(GOOD, receipts={"order-1": RECEIPT | {"charge": "ch_9"}}) == [
        "every receipt is true"
    ]
    assert broken(GOOD, receipts={"order-1": RECEIPT | {"shipped": False}}) == [
        "every receipt is true"
    ]


def test_two_amounts_two_charges_strangers_and_troubles_are_seen():
    key = "order-1/1/2"

    assert "no key saw two inputs" in broken(
        [*GOOD, call("charge", key, "", amount="1", status=409)]
    )
    assert "no order charged twice" in broken([*GOOD, call("charge", "order-1/2/2", "ch_2")])
    assert broken([*GOOD, call("charge", "order-9/1/2", "ch_9", "order-9")]) == [
        "nothing else happened"
    ]
    assert broken(GOOD, troubles=["order-1: gave up"]) == ["nothing else happened"]


@pytest.mark.parametrize("told", [None, [], {}, {"charge": "ch_1"}, RECEIPT | {"charge": []}])
def test_an_answer_that_is_no_receipt_is_untrue(told):
    assert broken(GOOD, receipts={"order-1": told}) == ["every receipt is true"]
