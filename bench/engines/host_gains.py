"""The gains of the host and the TypeScript SDK over the reference commit.

Each side is the SDK and the host of one tree, with this checkout's driver. Both sides stay open,
and take turns for each load, so that a change in the machine's speed reaches both.
"""

from __future__ import annotations

import argparse
import asyncio
import shutil
import subprocess
import sys
import tempfile
from collections.abc import AsyncGenerator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace
from pathlib import Path
from time import perf_counter
from typing import Any, NamedTuple

from bench.__main__ import new_parser, run
from bench.deployment import ROOT, BenchmarkError, compile_tree, extract_commit
from bench.engines.sdk_trial import Ask, running
from bench.engines.shapes_trial import TYPESCRIPT_SHAPES, Side, take_turns
from bench.engines.typescript import build, node
from bench.engines.usage import process_cpu_us
from bench.gains import REFERENCE, Gain
from bench.rows import Row, progress
from bench.shapes.catalog import TYPESCRIPT
from bench.stats import p50


class Load(NamedTuple):
    """What `typescript/bench/host.js` runs in one round."""

    gain: Gain
    method: str
    runs: int
    steps: int
    has_elapsed_row: bool = False
    """Whether the elapsed time, which includes the SDK's share, has a row too."""


class Cost(NamedTuple):
    """The times of one step."""

    host_cpu_us: float
    elapsed_us: float


def _load(name: str, title: str, *work: Any) -> Load:
    return Load(Gain(f"host_{name}", title), *work)


LOADS = (
    _load("one_step", "a run of one step", "count", 1_000, 1),
    _load("large", "a step with 10 KB each way", "edit", 100, 10),
    _load("replay", "a step of a replay of 5,000", "replay", 1, 5_000, True),
    _load("chain", "a step of a chain", "count", 1, 1_000, True),
    _load("ten_steps", "a step in concurrent runs", "count", 1_000, 10, True),
)
OBJECTS = ("dict-1k", "dict-10k", "dict-100k")
"""The shapes whose gain is in the CPU time of the program and its host."""
SETS = ("objects", "host")
ROUNDS, QUICK_ROUNDS = 7, 1
QUICK_SIZE = 20
"""The most runs, and steps of a run, in a smoke test."""


def build_reference(directory: Path) -> Path:
    """Unpack the reference commit, compile its SDK, and give it this checkout's drivers."""
    package = extract_commit(REFERENCE, directory, "typescript") / "typescript"
    (package / "node_modules").symlink_to(ROOT / "typescript" / "node_modules")
    shutil.copytree(ROOT / "typescript" / "bench", package / "bench", dirs_exist_ok=True)
    done = subprocess.run(["npm", "run", "build"], cwd=package, capture_output=True, check=False)
    if done.returncode:
        raise BenchmarkError(f"cannot build the SDK of {REFERENCE}: {done.stdout.decode()}")
    return directory


async def _round(ask: Ask, load: Load) -> Cost:
    pid = await ask("prepare", load.method, load.steps)
    before_us, began_s = process_cpu_us(pid), perf_counter()
    steps = await ask(load.method, load.runs, load.steps)
    spent_us, elapsed_s = process_cpu_us(pid) - before_us, perf_counter() - began_s
    if steps != load.runs * load.steps:
        raise BenchmarkError(f"of {load.runs * load.steps} steps, {steps} were reported")
    return Cost(spent_us / steps, elapsed_s * 1e6 / steps)


@asynccontextmanager
async def _both(driver: str, trees: list[Path], place: Path) -> AsyncGenerator[list[Side]]:
    async with AsyncExitStack() as stack:
        sides: list[Side] = []
        for tree in trees:
            command = ["env", f"PYTHONPATH={tree}", sys.executable, "-P", "-m", "fusee.cli"]
            data = Path(tempfile.mkdtemp(dir=place), "data")
            program = running(
                node(driver, tree), dir=data, command=command, shapes=TYPESCRIPT_SHAPES
            )
            pid, ask = await stack.enter_async_context(program)
            sides.append(Side(ask, [pid]))
        yield sides


async def _object_row(trees: list[Path], place: Path, name: str, rounds: int) -> Row:
    async with _both("shapes", trees, place) as sides:
        for side in sides:
            await side.ask("prepare")  # After this, the host exists.
        (current_us, _), (baseline_us, _) = await take_turns(sides, name, rounds + 1)
    title = f"CPU of the program and its host for {TYPESCRIPT[name].title}"
    return Gain(name, title).row(current_us, baseline_us)


async def _compare(trees: list[Path], place: Path, load: Load, rounds: int) -> list[Cost]:
    async with _both("host", trees, place) as sides:
        found: list[list[Cost]] = [[] for _ in sides]
        for number in range(rounds + 1):
            for side in (0, 1) if number % 2 else (1, 0):
                found[side].append(await _round(sides[side].ask, load))
    # The first round warms up.
    return [Cost(*map(p50, zip(*costs[1:], strict=True))) for costs in found]


def _host_rows(trees: list[Path], place: Path, load: Load, rounds: int) -> list[Row]:
    current, baseline = asyncio.run(_compare(trees, place, load, rounds))
    name, title = load.gain.name, load.gain.title
    cpu = replace(load.gain, title=f"The host's CPU for {title}")
    rows = [cpu.row(current.host_cpu_us, baseline.host_cpu_us)]
    if load.has_elapsed_row:
        elapsed = Gain(f"{name}_elapsed", f"The time of {title}")
        rows.append(elapsed.row(current.elapsed_us, baseline.elapsed_us))
    return rows


def measure(options: argparse.Namespace, place: Path, facts: dict[str, Any]) -> list[Row]:
    """Build both SDKs, and return the selected gains."""
    facts |= build([], place) | {"against": REFERENCE}
    trees = [ROOT, build_reference(place / "reference")]
    for tree in trees:
        compile_tree(tree)
    rows: list[Row] = []
    only, rounds = set(options.only or SETS), QUICK_ROUNDS if options.quick else ROUNDS
    for name in OBJECTS:
        if only & {"objects", name}:
            with progress(name):
                rows.append(asyncio.run(_object_row(trees, place, name, rounds)))
    for load in LOADS if "host" in only else ():
        short = load._replace(runs=min(load.runs, QUICK_SIZE), steps=min(load.steps, QUICK_SIZE))
        with progress(load.gain.name):
            rows += _host_rows(trees, place, short if options.quick else load, rounds)
    return rows


if __name__ == "__main__":
    parser = new_parser("bench.engines.host_gains", __doc__, [*SETS, *OBJECTS])
    sys.exit(run(parser.parse_args(), measure))
