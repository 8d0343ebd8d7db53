"""The counter behind the budgets notices one call too many."""

from __future__ import annotations

import json

import pytest

from fusee.base.checksum import hash128
from tests.support.call_counts import CallCounts, counted_calls


def helper_of_the_test() -> None:
    hash128(b"")


@pytest.fixture
def counts() -> CallCounts:
    with counted_calls() as counts:
        for _ in range(100):
            helper_of_the_test()
            json.JSONEncoder()
    return counts


def test_calls_of_fusee_and_of_libraries_are_counted_but_not_those_of_tests(counts) -> None:
    assert counts.own == {"base/checksum.py:hash128": 100}
    assert counts.others["json/encoder.py:JSONEncoder.__init__"] == 100
    counts.check(100, own_max=1, total_max=2.1)


@pytest.mark.parametrize(("own_max", "total_max"), [(0.9, 3), (1, 1.9)])
def test_work_over_either_limit_fails_with_a_profile(counts, own_max, total_max) -> None:
    with pytest.raises(AssertionError, match=r"1\.00  base/checksum\.py:hash128"):
        counts.check(100, own_max=own_max, total_max=total_max)
