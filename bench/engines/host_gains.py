"""The gains of the host and the TypeScript SDK over the reference commit.

Each side is the SDK and the host of one tree, with this checkout's driver. Both sides stay open,
and take turns for each load, so that a change in the machine's speed reaches both.
"""

from __future__ import annotations

import asyncio
import shutil
import subprocess
import sys
from contextlib import AsyncExitStack
from dataclasses import replace
from pathlib import Path
from time import perf_counter
from typing import Any, NamedTuple

from bench.deployment import ROOT, BenchmarkError, compile_tree, extract_commit
from bench.engines.sdk_trial import Ask, running
from bench.engines.usage import process_cpu_us
from bench.gains import CPU_FLOOR, REFERENCE, Gain
from bench.rows import Row, progress
from bench.stats import p50


class Load(NamedTuple):
    """What `typescript/bench/host.js` runs in one round."""

    gain: Gain
    method: str
    runs: int
    steps: int
    has_elapsed_row: bool = False
    """Whether the elapsed time, which includes the SDK's share, has the same bound."""


class Cost(NamedTuple):
    """The times of one step."""

    host_cpu_us: float
    elapsed_us: float


def _load(name: str, title: str, bound: float, aim: float, *work: Any) -> Load:
    return Load(Gain(f"host_{name}", title, bound, aim), *work)


LOADS = (
    _load("one_step", "a run of one step", 1.3, 2, "count", 1_000, 1),
    _load("large", "a step with 10 KB each way", 2.5, 4, "edit", 100, 10),
    _load("replay", "a step of a replay of 5,000", 2, 5, "replay", 1, 5_000, True),
    _load("chain", "a step of a chain", CPU_FLOOR, 1.5, "count", 1, 1_000, True),
    _load("ten_steps", "a step in concurrent runs", CPU_FLOOR, 1.5, "count", 1_000, 10, True),
)
ROUNDS, QUICK_ROUNDS = 7, 1
QUICK_SIZE = 20
"""The most runs, and steps of a run, in a smoke test."""


def node(driver: str, tree: Path = ROOT) -> list[str]:
    """Return the command that runs one of the drivers in a tree's `typescript/bench/`."""
    return ["node", str(tree / "typescript" / "bench" / "trial.js"), driver]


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


async def _compare(trees: list[Path], place: Path, load: Load, rounds: int) -> list[Cost]:
    async with AsyncExitStack() as stack:
        sides: list[Ask] = []
        for number, tree in enumerate(trees):
            command = ["env", f"PYTHONPATH={tree}", sys.executable, "-P", "-m", "fusee.cli"]
            data = place / f"{load.gain.name}-{number}"
            program = running(node("host", tree), dir=data, command=command)
            sides.append((await stack.enter_async_context(program)).ask)
        found: list[list[Cost]] = [[] for _ in sides]
        for number in range(rounds + 1):
            for side in (0, 1) if number % 2 else (1, 0):
                found[side].append(await _round(sides[side], load))
    # The first round warms up.
    return [Cost(*map(p50, zip(*costs[1:], strict=True))) for costs in found]


def measure(place: Path, *, is_quick: bool) -> list[Row]:
    """Return the gain of each load. The SDK of this checkout must be built."""
    trees = [ROOT, build_reference(place / "reference")]
    for tree in trees:
        compile_tree(tree)
    rows: list[Row] = []
    for full in LOADS:
        short = full._replace(runs=min(full.runs, QUICK_SIZE), steps=min(full.steps, QUICK_SIZE))
        load, rounds = (short, QUICK_ROUNDS) if is_quick else (full, ROUNDS)
        with progress(load.gain.name):
            current, baseline = asyncio.run(_compare(trees, place, load, rounds))
        name, title = load.gain.name, load.gain.title
        cpu = replace(load.gain, title=f"The host's CPU for {title}")
        rows.append(cpu.row(current.host_cpu_us, baseline.host_cpu_us, is_reference=True))
        if load.has_elapsed_row:
            elapsed = replace(load.gain, name=f"{name}_elapsed", title=f"The time of {title}")
            rows.append(elapsed.row(current.elapsed_us, baseline.elapsed_us, is_reference=True))
    return rows
