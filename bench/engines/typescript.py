"""Compare the TypeScript SDK with Fusee in Python, and with the SDKs of DBOS and Restate.

It needs Node and npm, and builds the SDK. The first run installs the other engines. The exit code
is 1 if a bound is missed. bench/METHOD.md has the method.
"""

from __future__ import annotations

import argparse
import sys
from pathlib import Path
from typing import Any

from bench.deployment import ROOT
from bench.engines import host_gains, sdk
from bench.engines.catalog import PYTHON, TYPESCRIPT_CONTENDERS, Contender
from bench.engines.command import main
from bench.engines.sdk import Language, Target, run_build
from bench.rows import Row

GAINS = Contender("host-gains", "Fusee", PYTHON.durability)
"""Lets `--only` select the gains over the reference commit."""


def build(_drivers: list[str], _cache: Path) -> dict[str, str]:
    """Compile the SDK, and return the version of Node."""
    package = ROOT / "typescript"
    if not (package / "node_modules").is_dir():
        run_build(package, "npm", "ci")
    run_build(package, "npm", "run", "build")
    return {"node": run_build(package, "node", "--version")}


TYPESCRIPT = Language(
    "TypeScript",
    "Node",
    TYPESCRIPT_CONTENDERS,
    build,
    lambda driver, _cache: host_gains.node(driver),
    {
        "chain": Target(1.5, at_most=2.2),
        "throughput": Target(0.5, at_least=0.15),
        "chain_lead": Target(3, at_least=1.5),
        "throughput_lead": Target(3),
        "memory": Target(at_most=1.2),
    },
)


def measure(
    options: argparse.Namespace, engines: list[Contender], place: Path, facts: dict[str, Any]
) -> list[Row]:
    """Return the rows that every SDK has, and the host's gains."""
    rows = sdk.measure(TYPESCRIPT, options, engines, place, facts)
    if GAINS in engines:
        rows += host_gains.measure(place, is_quick=options.quick)
    return rows


if __name__ == "__main__":
    sys.exit(main("bench.engines.typescript", __doc__, [*TYPESCRIPT.choices, GAINS], measure))
