"""Smoke tests and lints of the benchmark's programs in Rust. `.ci/run rust-slow` runs them."""

import pytest

from bench.engines.rust import FUSEE, SDK, build_fusee
from bench.engines.sdk import run_build
from tests.bench.program_checks import ProgramChecks

TARGET = SDK / "target"
"""The SDK's own build folder, which already has most of the dependencies."""


@pytest.fixture(scope="module")
def program():
    build_fusee(TARGET)
    return [str(TARGET / "debug" / "bench-fusee")]


class TestProgram(ProgramChecks):
    @pytest.mark.usefixtures("program")
    def test_the_sources_pass_rustfmt_and_clippy(self):
        sources = list(SDK.glob("bench/**/src/*.rs"))
        assert sources
        run_build(SDK, "rustfmt", "--check", "--edition=2024", *map(str, sources))
        run_build(
            FUSEE, "cargo", "clippy", "--workspace", f"--target-dir={TARGET}", "--", "-Dwarnings"
        )


def test_the_components_for_obelisk_pass_clippy():
    """Outside their folder, Cargo checks them for this machine, and needs no WebAssembly target."""
    paths = "--manifest-path=bench/obelisk/Cargo.toml", f"--target-dir={TARGET}"
    run_build(SDK, "cargo", "clippy", "--locked", "--examples", *paths, "--", "-Dwarnings")
