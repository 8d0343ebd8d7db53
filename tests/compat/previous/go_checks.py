"""The previous release's tests of the Go SDK pass on the present SDK and host."""

import pytest

from tests.compat.previous.mixed_tree import MixedTree
from tests.compat.trees import plant

pytestmark = [pytest.mark.real, pytest.mark.timeout(3600)]
PRODUCT = (
    "go",
    ":!*_test.go",
    ":!go/testdata",
    ":!go/internal/conformance",
    ":!go/internal/programs",
)
NOT_OF_BEHAVIOUR = ("release_test.go", "surface_test.go")
"""These compare the SDK with git's history, and with a list of all its names."""


@pytest.fixture
def tree(tmp_path):
    tree = MixedTree(tmp_path, "go", *PRODUCT)
    for path in (*tree.excluded_files, *(tree.root / "go" / name for name in NOT_OF_BEHAVIOUR)):
        path.unlink()
    return tree


def run_tests(tree, *arguments):
    skipped = "|".join(f"^{one.test}$" for one in tree.excluded_tests)
    options = "-v", "-count=1", "-vet=off", "-timeout=50m", f"-skip={skipped}"
    return tree.run("go", "go", "test", *options, *arguments)


def test_the_released_tests_pass(tree):
    outcome = run_tests(tree, ".", "./fuseetest", "./internal/programs")

    tree.check(outcome, r"^ *--- PASS", 200)


def test_they_catch_a_planted_break(tree):
    plant(
        tree.root / "go/context.go", "return c.patched(id, false)", "return !c.patched(id, false)"
    )

    code, output = run_tests(tree, "-run=TestCorrectPrograms", "./internal/programs")

    assert code != 0
    assert "--- FAIL" in output
    assert "mail(verify(" in output
