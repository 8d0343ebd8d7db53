"""The gains of the host and the TypeScript SDK over the reference commit.

Each side is the SDK and the host of one tree, with this checkout's driver. A round starts new
processes of both sides, which take turns, so that a change in the machine's speed reaches both.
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

from bench.__main__ import add_time_limit, new_parser, run
from bench.engines.sdk_trial import Ask, running
from bench.engines.shapes_trial import TYPESCRIPT_SHAPES, Side, take_turns
from bench.engines.typescript import build, node
from bench.engines.usage import process_cpu_us
from bench.harness.deployment import ROOT, BenchmarkError, compile_tree, extract_commit
from bench.harness.gains import REFERENCE, Gain, Pair
from bench.harness.rounds import Plan, Series, take_rounds
from bench.harness.rows import Row
from bench.harness.stats import p50
from bench.ratios import alternate
from bench.shapes.catalog import TYPESCRIPT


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
MINUTES = 9.0
TURNS = 3
"""The turns of each side in a round. The first warms up."""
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


async def _turn(ask: Ask, load: Load) -> Cost:
    pid = await ask("prepare", load.method, load.steps)
    before_us, began_s = process_cpu_us(pid), perf_counter()
    steps = await ask(load.method, load.runs, load.steps)
    spent_us, elapsed_s = process_cpu_us(pid) - before_us, perf_counter() - began_s
    if steps != load.runs * load.steps:
        raise BenchmarkError(f"of {load.runs * load.steps} steps, {steps} were reported")
    return Cost(spent_us / steps, elapsed_s * 1e6 / steps)


@asynccontextmanager
async def _both(driver: str, plan: Plan) -> AsyncGenerator[list[Side]]:
    async with AsyncExitStack() as stack:
        place = stack.enter_context(tempfile.TemporaryDirectory(dir=plan.place))
        sides: list[Side] = []
        for tree in (ROOT, plan.baseline):
            command = ["env", f"PYTHONPATH={tree}", sys.executable, "-P", "-m", "fusee.cli"]
            data = Path(tempfile.mkdtemp(dir=place), "data")
            program = running(
                node(driver, tree), dir=data, command=command, shapes=TYPESCRIPT_SHAPES
            )
            pid, ask = await stack.enter_async_context(program)
            sides.append(Side(ask, [pid]))
        yield sides


async def _object_round(plan: Plan, gain: Gain, number: int) -> dict[Gain, Pair]:
    async with _both("shapes", plan) as sides:
        for side in sides:
            await side.ask("prepare")  # After this, the host exists.
        order = alternate(number)
        found = await take_turns([sides[side] for side in order], gain.name, TURNS)
    current, baseline = (p50([cpu_us for cpu_us, _ in found[side]]) for side in order)
    return {gain: (current, baseline)}


def _object_series(plan: Plan, name: str) -> Series:
    gain = Gain(name, f"CPU of the program and its host for {TYPESCRIPT[name].title}")
    return Series(name, [gain], lambda number, _: asyncio.run(_object_round(plan, gain, number)))


async def _host_round(plan: Plan, load: Load, number: int) -> list[Cost]:
    async with _both("host", plan) as sides:
        found: list[list[Cost]] = [[] for _ in sides]
        for turn in range(TURNS):
            for side in alternate(number + turn):
                found[side].append(await _turn(sides[side].ask, load))
    return [Cost(*map(p50, zip(*costs[1:], strict=True))) for costs in found]


def _host_series(plan: Plan, load: Load) -> Series:
    if plan.is_quick:
        load = load._replace(runs=min(load.runs, QUICK_SIZE), steps=min(load.steps, QUICK_SIZE))
    name, title = load.gain.name, load.gain.title
    cpu = replace(load.gain, title=f"The host's CPU for {title}")
    elapsed = Gain(f"{name}_elapsed", f"The time of {title}")

    def take(number: int, _wanted: list[Gain]) -> dict[Gain, Pair]:
        current, baseline = asyncio.run(_host_round(plan, load, number))
        return {
            cpu: (current.host_cpu_us, baseline.host_cpu_us),
            elapsed: (current.elapsed_us, baseline.elapsed_us),
        }

    return Series(name, [cpu, elapsed] if load.has_elapsed_row else [cpu], take)


def measure(options: argparse.Namespace, place: Path, facts: dict[str, Any]) -> list[Row]:
    """Build both SDKs, and return the selected gains."""
    facts |= build([], place) | {"against": REFERENCE}
    plan = Plan(build_reference(place / "reference"), place, options.quick, options.time_limit)
    for tree in (ROOT, plan.baseline):
        compile_tree(tree)
    only = set(options.only or SETS)
    series = [_object_series(plan, name) for name in OBJECTS if only & {"objects", name}]
    series += [_host_series(plan, load) for load in LOADS if "host" in only]
    return take_rounds(series, plan, MINUTES)


if __name__ == "__main__":
    parser = new_parser("bench.engines.host_gains", __doc__, [*SETS, *OBJECTS])
    add_time_limit(parser)
    sys.exit(run(parser.parse_args(), measure))
