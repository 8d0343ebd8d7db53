"""What `make test-rust` checks besides `cargo test`."""

import re

from tests.rust.records import MANUAL, SURFACE, manual_code, surface


def test_the_compiled_code_is_that_of_the_manual():
    assert MANUAL.read_text() == manual_code(), "run `python -m tests.rust.records`"


def test_the_public_surface_without_features_is_the_recorded_one():
    recorded = SURFACE.read_text().splitlines()
    assert surface() == [line for line in recorded if not re.search(r"\bHttpConfig\b", line)]
