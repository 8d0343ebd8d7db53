"""cargo-semver-checks finds no change in the Rust SDK that would need a new major version."""

import re
import shutil

import pytest

from tests.compat.api import tool, unlisted
from tests.compat.trees import CARGO_TARGET, copy_present, output_of, plant, run
from tests.support.release import (
    PREVIOUS_RELEASE,
    unpack_release,
)

pytestmark = [pytest.mark.real, pytest.mark.timeout(1800)]
LISTED = {r"method_missing: \w+::fixed_order$": "`fixed_order` of `StepCall` and `Completion`"}


def document(tree):
    """Write the API of a tree's crate as JSON, and return the file's path.

    The tool could do so itself, but it would ignore the lock file and build each dependency again.
    """
    cargo = "--quiet", "--locked", "--lib", "--all-features", f"--target-dir={CARGO_TARGET}"
    rustdoc = "-Zunstable-options", "--output-format=json", "--cap-lints=allow"
    items = "--document-private-items", "--document-hidden-items"
    written = CARGO_TARGET / "doc/fusee.json"
    written.unlink(missing_ok=True)  # Or Cargo might take it for this tree's.
    output_of(
        tree / "rust", "cargo", "rustdoc", *cargo, "--", *rustdoc, *items, RUSTC_BOOTSTRAP="fusee"
    )
    return shutil.move(written, tree)


def differences(old, new):
    """Return what a minor release must not change. Before 1.0, the tool would allow anything."""
    sides = "--baseline-rustdoc", old, "--current-rustdoc", new
    options = "--release-type=minor", "--color=never"
    done = run(CARGO_TARGET, tool("SEMVER_CHECKS"), "semver-checks", *sides, *options)
    assert re.search(r"\b[1-9]\d* checks: ", done.stderr), done.stderr
    found = set()
    for lint, places in re.findall(
        r"^--- failure (\w+):.*?^Failed in:\n(.*?)(?:\n\n|\Z)", done.stdout, re.M | re.S
    ):
        for place in places.splitlines():
            found.add(
                lint + ": " + re.sub(r",? (previously )?in (file )?\S+:\d+", "", place.strip())
            )
    assert bool(found) == bool(done.returncode), done.stdout + done.stderr
    return found


@pytest.fixture(scope="module")
def released(tmp_path_factory):
    return document(unpack_release(tmp_path_factory.mktemp("release"), PREVIOUS_RELEASE, "rust"))


def test_the_api_of_the_release_is_intact(released, tmp_path):
    new = document(copy_present(tmp_path, "rust"))

    found = differences(released, new)

    assert unlisted(found, LISTED) == []


def test_a_planted_break_is_found_against_the_release(released, tmp_path):
    tree = copy_present(tmp_path, "rust")
    plant(tree / "rust/src/generated/report.rs", "pub has_later_run:", "pub renamed:")
    new = document(tree)

    found = differences(released, new)

    assert "struct_pub_field_missing: field has_later_run of struct RunSummary" in found
