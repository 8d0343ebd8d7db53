"""Compare the Rust SDK with Fusee in Python, and with the Rust SDKs of Restate and Temporal.

It needs Rust 1.100. The first run installs the other engines and compiles their SDKs, which takes
many minutes. The exit code is 1 if a bound is missed. bench/METHOD.md has the method.
"""

from __future__ import annotations

import shutil
import sys
from functools import partial
from pathlib import Path

from bench.engines.catalog import RUST_CONTENDERS
from bench.engines.command import main
from bench.engines.sdk import Language, measure, run_build
from bench.harness.deployment import ROOT

SDK = ROOT / "rust"
FUSEE, RIVALS = SDK / "bench", SDK / "bench" / "rivals"
CRATES = {"restate": "restate-sdk", "temporal": "temporalio-sdk"}


def _target(driver: str, cache: Path) -> Path:
    return cache / "rust" / ("rivals" if driver in CRATES else driver)


def command(driver: str, cache: Path) -> list[str]:
    """Return the command of a driver's program."""
    return [str(_target(driver, cache) / "release" / f"bench-{driver}")]


def build_fusee(target: Path, *options: str) -> None:
    """Compile Fusee's program, with the versions of crates that the SDK's lock file has."""
    shutil.copy(SDK / "Cargo.lock", FUSEE)
    run_build(FUSEE, "cargo", "build", f"--target-dir={target}", *options)


def build(drivers: list[str], cache: Path) -> dict[str, str]:
    """Compile the programs into the cache, and return the versions of Rust and the other SDKs."""
    build_fusee(_target("fusee", cache), "--release")
    versions = {"rust": run_build(SDK, "rustc", "--version")}
    for driver in filter(CRATES.__contains__, drivers):
        folder, target = RIVALS / driver, f"--target-dir={_target(driver, cache)}"
        run_build(folder, "cargo", "build", "--release", "--locked", target)
        package = run_build(folder, "cargo", "pkgid", CRATES[driver])
        versions[f"{driver}_sdk"] = package.rpartition("#")[2]
    return versions


RUST = Language("Rust", "Rust", RUST_CONTENDERS, build, command)

if __name__ == "__main__":
    sys.exit(main("bench.engines.rust", __doc__, RUST.choices, partial(measure, RUST)))
