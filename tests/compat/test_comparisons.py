"""The lists of allowed differences and of excluded tests cannot go stale."""

import pytest

from bundle.names import PLACEHOLDERS
from tests.bundle.owner import OWNER
from tests.compat.api import unexplained
from tests.compat.previous.exclusions import EXCLUSIONS, Exclusion, Reason, unmatched
from tests.compat.previous.mixed_tree import rename_release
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


@pytest.mark.parametrize("names", [PLACEHOLDERS, OWNER], ids=["placeholders", "renamed"])
def test_the_released_tests_import_the_sdks_by_their_present_names(tmp_path, names):
    files = {
        "go/go.mod": "module {0.go}",
        "go/a_test.go": 'import "{0.go}/fuseetest"',
        "typescript/a.test.ts": 'import "{0.npm}/testing";',
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text.format(PLACEHOLDERS))
    (tmp_path / "binary").write_bytes(b"\xff")

    rename_release(tmp_path, names)

    for name, text in files.items():
        assert (tmp_path / name).read_text() == text.format(names)
