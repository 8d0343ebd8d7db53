"""Compare the Go SDK with Fusee in Python, and with the Go SDKs of Restate and Temporal.

It needs Go 1.27. The first run installs the other engines. The exit code is 1 if a bound is missed.
bench/METHOD.md has the method.
"""

from __future__ import annotations

import sys
from functools import partial
from pathlib import Path

from bench.engines.catalog import GO_CONTENDERS
from bench.engines.command import main
from bench.engines.sdk import Language, measure, run_build
from bench.harness.deployment import ROOT

DRIVERS = ROOT / "go" / "bench"
MODULES = {"restate": "github.com/restatedev/sdk-go", "temporal": "go.temporal.io/sdk"}


def command(driver: str, cache: Path) -> list[str]:
    """Return the command of a driver's program."""
    return [str(cache / "go" / driver)]


def build(drivers: list[str], cache: Path) -> dict[str, str]:
    """Compile the programs into the cache, and return the versions of Go and of the other SDKs."""
    run_build(DRIVERS / "fusee", "go", "build", "-o", *command("fusee", cache))
    versions = {"go": run_build(DRIVERS, "go", "env", "GOVERSION")}
    for driver in filter(MODULES.__contains__, drivers):
        folder = DRIVERS / "rivals" / driver
        run_build(folder, "go", "build", "-o", *command(driver, cache))
        versions[f"{driver}_sdk"] = run_build(folder, "go", "list", "-m", MODULES[driver])
    return versions


GO = Language("Go", "Go", GO_CONTENDERS, build, command)

if __name__ == "__main__":
    sys.exit(main("bench.engines.go", __doc__, GO.choices, partial(measure, GO)))
