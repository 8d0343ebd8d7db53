"""The lists of allowed differences cannot go stale."""

import pytest

from tests.compat.api import unexplained


def test_a_difference_needs_an_allowance_and_an_allowance_a_difference():
    found = {"old": {"renamed", "gone"}, "new": {"gone"}}

    assert unexplained(found, {"renamed": "it is private", "stale": "it was private"}) == [
        "since old: gone",
        "since new: gone",
        "allowed, but not reported: stale",
    ]


def test_a_comparison_with_no_release_fails():
    with pytest.raises(AssertionError, match="no release was compared"):
        unexplained({}, {})
