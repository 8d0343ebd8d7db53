"""Compare the TypeScript SDK with Fusee in Python, and with the SDKs of DBOS and Restate.

It needs Node and npm, and builds the SDK. The first run installs the other engines. The exit code
is 1 if a bound is missed. bench/METHOD.md has the method.
"""

from __future__ import annotations

import sys
from functools import partial
from pathlib import Path

from bench.engines.catalog import TYPESCRIPT_CONTENDERS
from bench.engines.command import main
from bench.engines.sdk import OVER_RESTATE, Language, Target, measure, run_build
from bench.harness.deployment import ROOT


def node(driver: str, tree: Path = ROOT) -> list[str]:
    """Return the command that runs one of the drivers in a tree's `typescript/bench/`."""
    return ["node", str(tree / "typescript" / "bench" / "trial.js"), driver]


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
    lambda driver, _cache: node(driver),
    {
        "chain": Target(1.5, at_most=2.2),
        "throughput": Target(0.5, at_least=0.15),
        "chain_lead": Target(3, at_least=1.5),
        "throughput_over_dbos": Target(3),
        **OVER_RESTATE,
        "memory": Target(at_most=1.2),
    },
)


if __name__ == "__main__":
    sys.exit(
        main("bench.engines.typescript", __doc__, TYPESCRIPT.choices, partial(measure, TYPESCRIPT))
    )
