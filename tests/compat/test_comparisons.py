"""A difference from the previous release passes only if the changelog lists it."""

from tests.compat.api import unlisted


def test_a_difference_needs_an_entry_in_the_changelog_and_an_entry_a_difference():
    listed = {"^renamed": "format level", "^moved": "no such words", "^stale": "format level"}

    assert unlisted({"renamed f", "moved g", "gone h"}, listed) == [
        "gone h",
        "not in the changelog: no such words",
        "no difference: ^stale",
    ]
