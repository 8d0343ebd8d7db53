"""The previous release's tests of the Java SDK pass on the present SDK and host."""

from pathlib import Path

import pytest

from tests.compat.previous.mixed_tree import MixedTree
from tests.compat.trees import plant

pytestmark = [pytest.mark.real, pytest.mark.timeout(3600)]
PRODUCT = ("java/pom.xml", "java/src/main", "java/src/generated")
NOT_OF_BEHAVIOUR = ("ConformanceTest", "ReleaseTest", "SurfaceTest")
"""These compare the SDK with Python's journals, git's history, and a list of its names."""


@pytest.fixture
def tree(tmp_path):
    tree = MixedTree(tmp_path, "java", *PRODUCT)
    for path in tree.excluded_files:
        path.unlink()
    return tree


def run_tests(tree, classes):
    skipped = [f"!{Path(one.path).stem}#{one.test}" for one in tree.excluded_tests]
    chosen = ",".join([classes, *(f"!{name}" for name in NOT_OF_BEHAVIOUR), *skipped])
    return tree.run("java", "mvn", "--batch-mode", "test", f"-Dtest={chosen}")


def test_the_released_tests_pass(tree):
    outcome = run_tests(tree, "*Test")

    tree.check(outcome, r"Tests run: (\d+), Failures: 0, Errors: 0, Skipped: \d+$", 130)


def test_they_catch_a_planted_break(tree):
    retry = tree.root / "java/src/generated/fusee/Retry.java"
    plant(retry, '"attempts", count', '"attempts", 1')

    code, output = run_tests(tree, "ProgramsTest")

    assert code != 0
    assert "There are test failures" in output
