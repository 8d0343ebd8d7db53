"""The previous release's tests of the Rust SDK pass on the present SDK and host."""

import shutil
from pathlib import Path

import pytest

from tests.compat.previous.mixed_tree import MixedTree
from tests.compat.trees import CARGO_TARGET, plant
from tests.support.release import ROOT

pytestmark = [pytest.mark.real, pytest.mark.timeout(3600)]
PRODUCT = ("rust/Cargo.toml", "rust/Cargo.lock", "rust/lints", "rust/src")


@pytest.fixture
def tree(tmp_path):
    tree = MixedTree(tmp_path, "rust", *PRODUCT)
    shutil.copy(ROOT / "rust/build.rs", tree.root / "rust")  # One test needs an ELF build ID.
    for path in tree.excluded_files:
        path.write_text("")  # Another file declares the module.
    return tree


def run_tests(tree, *names):
    """Run the tests with every optional feature, as the API check builds the SDK."""
    cargo = "--locked", "--all-features", "--test=sdk", f"--target-dir={CARGO_TARGET}"
    skipped = [f"--skip={Path(one.path).stem}::{one.test}" for one in tree.excluded_tests]
    arguments = *cargo, "--", "--test-threads=4", *skipped, *names
    return tree.run("rust", "cargo", "test", *arguments, CARGO_INCREMENTAL="0")


def test_the_released_tests_pass(tree):
    tree.check(run_tests(tree), r"^test result: ok\. (\d+) passed", 45)


def test_they_catch_a_planted_break(tree):
    context = tree.root / "rust/src/workflow/context.rs"
    plant(context, "self.ask_patch(id, false)", "!self.ask_patch(id, false)")

    code, output = run_tests(tree, "programs::correct_programs")

    assert code != 0
    assert "test result: FAILED" in output
    assert "mail(verify(bo))" in output
