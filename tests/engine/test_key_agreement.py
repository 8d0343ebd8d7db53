"""A replica's keys are a problem only if a failover or a call would fail because of them."""

from __future__ import annotations

import pytest

from fusee.base.replica_settings import ReplicaSettings
from fusee.engine.encryption.key_agreement import GroupKeys


def problems(*rings: str, stored: str = "", is_encrypted: bool = True) -> list[str]:
    """Each letter of a ring is a key. A ring that ends with "~" defers, and "?" is not known."""
    said = [
        ReplicaSettings(key_ids=tuple(ring.strip("~")), wants_encryption=ring[-1:] not in "~")
        for ring in rings
    ]
    return [
        GroupKeys(
            own,
            tuple(one for other, one in enumerate(said) if other != at and rings[other] != "?"),
            older=0,
            unknown=rings.count("?"),
            quorum=len(rings) // 2 + 1,
        ).problem(is_encrypted=is_encrypted, stored=stored)
        for at, own in enumerate(said)
        if rings[at] != "?"
    ]


@pytest.mark.parametrize(
    "rings",
    [("AB", "A", "A"), ("AB", "AB", "A"), ("BA", "AB", "AB"), ("BA", "BA", "AB"), ("A", "?", "?")],
)
def test_no_stage_of_a_rotation_is_a_problem(rings):
    assert not any(problems(*rings, stored="A"))


@pytest.mark.parametrize("rings", [("A~", "", ""), ("A~", "A~", ""), ("A", "A~", "A~")])
def test_no_stage_of_turning_encryption_on_is_a_problem(rings):
    assert not any(problems(*rings, is_encrypted=False))


@pytest.mark.parametrize(
    ("rings", "stored", "expected"),
    [
        (("A", "A", "X"), "", ["", "", "lacks the encryption key A"]),
        (("A", "?", "X"), "A", ["", "lacks the encryption key A"]),
        (("BA", "AB", "A"), "A", ["", "", "lacks the encryption key B"]),
        (("BA", "BA", "B"), "AB", ["", "", "lacks the encryption key A"]),
        (("BA", "BA", "B"), "B", ["", "", ""]),
        (("BA", "A", "A"), "A", ["would encrypt with key B, which most replicas lack", "", ""]),
    ],
)
def test_the_replica_that_does_not_fit_is_the_one_with_the_problem(rings, stored, expected):
    assert problems(*rings, stored=stored) == expected


@pytest.mark.parametrize("rings", [("BA", "A", "?"), ("BA", "AB", "A", "?", "?")])
def test_a_peer_that_has_not_connected_is_not_trusted_to_have_the_key(rings):
    expected = "would encrypt with key B, which no quorum of replicas is known to have"

    assert problems(*rings, stored="A")[0] == expected
    assert problems(*rings, stored="B")[0] == ""


@pytest.mark.parametrize("rings", [("BA", "?", "?"), ("BA", "AB", "?", "?", "?")])
def test_a_starting_replica_is_not_judged_before_it_knows_a_quorum(rings):
    assert not any(problems(*rings, stored="A"))


def test_two_of_five_replicas_are_too_few_for_a_key():
    found = problems("BA", "AB", "A", "A", "A", stored="A")

    assert [bool(one) for one in found] == [True, False, False, False, False]


def test_a_peer_of_an_older_release_is_trusted_to_have_the_key():
    own = ReplicaSettings(key_ids=("A",), wants_encryption=True)

    assert GroupKeys(own, (), older=1, unknown=1, quorum=2).is_shared("A")
    assert not GroupKeys(own, (), older=0, unknown=2, quorum=2).is_shared("A")
