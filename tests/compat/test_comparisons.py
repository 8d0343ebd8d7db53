"""The lists of allowed differences and of excluded tests cannot go stale."""

import pytest

from tests.compat.api import unexplained
from tests.compat.previous.exclusions import EXCLUSIONS, Exclusion, Reason, unmatched
from tests.support.release import PREVIOUS_RELEASE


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


def test_only_the_previous_release_has_exclusions():
    assert set(EXCLUSIONS) <= {PREVIOUS_RELEASE}, "delete the exclusions of the older release"


@pytest.mark.parametrize(
    ("path", "test", "is_matched"),
    [
        ("test_a.py", None, True),
        ("test_a.py", "test_one", True),
        ("test_a.py", "test_one[case]", True),
        ("test_a.py", "test_on", False),
        ("test_b.py", None, False),
        ("test_b.py", "test_one", False),
        ("a.test.ts", "it works [now]", True),
        ("a.test.ts", "it works", False),
    ],
)
def test_an_exclusion_must_name_a_test_of_the_release(tmp_path, path, test, is_matched):
    (tmp_path / "test_a.py").write_text("def test_one(case): ...")
    (tmp_path / "a.test.ts").write_text('test("it works [now]", () => {});')
    exclusion = Exclusion(path, test, Reason.PINNED, "a message")

    assert unmatched([exclusion], tmp_path) == ([] if is_matched else [exclusion])
