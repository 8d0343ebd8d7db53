"""What `.ci/run rust` checks besides `cargo test`."""

import re
import tomllib

from tests.rust.records import MANUAL, ROOT, SURFACE, manual_code, surface


def test_the_compiled_code_is_that_of_the_manual():
    assert MANUAL.read_text() == manual_code(), "run `python -m tests.rust.records`"


def test_the_examples_lock_the_versions_of_the_sdk():
    """With another version, Cargo would compile that dependency and its dependants twice."""

    def locked(folder):
        packages = tomllib.loads((ROOT / folder / "Cargo.lock").read_text())["package"]
        return {(package["name"], package["version"]) for package in packages}

    examples = locked("examples")
    assert dict(locked("rust") - examples).keys() & dict(examples).keys() == set()


def test_the_public_surface_without_features_is_the_recorded_one():
    recorded = SURFACE.read_text().splitlines()
    assert surface() == [line for line in recorded if not re.search(r"\bHttpConfig\b", line)]
