"""Measure an engine with very many stored runs: open time, memory, lists and wake-up.

open DIR            from `Engine.open` to the first durable start
use DIR PARKED      memory; lists; from a signal to the next step
rows DIR RUNS       all rows, in a directory that is filled first

python -m bench.stored rows DIR 1000000      the figures at full size, some three minutes
"""

from __future__ import annotations

import asyncio
import json
import random
import subprocess
import sys
from pathlib import Path
from time import perf_counter

from bench.harness.filled import CUSTOMERS, WORKFLOWS, customer, fill
from bench.harness.rows import Limit, Row, table
from bench.harness.stats import p50, p99
from bench.parked import id_of, latencies_ms, resident_mib, signal_some, waits
from fusee import Engine
from fusee.store.location import FILE

RUNS, RUNS_QUICK = 200_000, 5_000
FEW_RUNS = 100_000
"""Memory is what an engine has more than one that is beside so many parked runs only."""
OPENS = 5
LISTED = ("newest", "status", "attribute")
LISTS = 50
SIGNALS = 300


async def first_commit(directory: Path) -> dict[str, float]:
    """Open, start a run, and take the time until the start is durable."""
    begun = perf_counter()
    async with Engine.open(directory, workflows=WORKFLOWS) as engine:
        opened = perf_counter() - begun
        await engine.start(waits, f"first-{begun}")
        return {"open_ms": opened * 1000, "commit_ms": (perf_counter() - begun) * 1000}


async def list_some(engine: Engine, chance: random.Random) -> dict[str, float]:
    """Take the time of lists of the newest hundred: of all runs, and of those that match."""
    took_ms: dict[str, list[float]] = {name: [] for name in LISTED}
    for _ in range(LISTS):
        asked = {
            "newest": engine.runs(limit=100),
            "status": engine.runs(f"status = '{chance.choice(['running', 'failed'])}'", limit=100),
            "attribute": engine.runs(match=[customer.set(f"c-{chance.randrange(100)}")], limit=100),
        }
        for name, runs in asked.items():
            begun = perf_counter()
            found = [run async for run in runs]
            took_ms[name].append((perf_counter() - begun) * 1000)
            assert found, name
    return {f"{name}_p50_ms": p50(each) for name, each in took_ms.items()}


async def use(directory: Path, parked: int) -> dict[str, float]:
    """Open an engine beside parked runs, and use it."""
    chance = random.Random(1)
    async with Engine.open(directory, workflows=WORKFLOWS) as engine:
        await engine.start(waits, "first")
        rest_mib = resident_mib()
        listed = await list_some(engine, chance)
        await signal_some(
            engine, [id_of("waits", n) for n in chance.sample(range(parked), SIGNALS)]
        )
        return listed | {
            "rest_mib": rest_mib,
            "used_mib": resident_mib(),
            "signal_p50_ms": p50(latencies_ms),
            "signal_p99_ms": p99(latencies_ms),
        }


# ------------------------------------------------------------ the rows


def _process(what: str, directory: Path, *more: int) -> dict[str, float]:
    command = [sys.executable, "-m", "bench.stored", what, str(directory), *map(str, more)]
    done = subprocess.run(command, stdout=subprocess.PIPE, check=True)  # Its errors are ours.
    found: dict[str, float] = json.loads(done.stdout)
    return found


def measure(place: Path, *, quick: bool, runs: int | None = None) -> list[Row]:
    """Fill two directories, and see what the runs cost that only one of them has."""
    runs = runs or (RUNS_QUICK if quick else RUNS)
    few = min(runs, FEW_RUNS)
    fill(place / "few", few, CUSTOMERS)
    fill(place / "many", few + runs, runs)
    before, used = _process("use", place / "few", few), _process("use", place / "many", few + runs)
    opened = [_process("open", place / "many") for _ in range(OPENS)]
    memory = {
        "memory_bytes": (used["rest_mib"] - before["rest_mib"]) * (1 << 20) / runs,
        "used_mib": used["used_mib"] - used["rest_mib"],
        "disk_bytes": (place / "few" / FILE).stat().st_size / (few + CUSTOMERS),
    }
    return [
        _opening(f"with {few + runs:,} parked and {runs:,} finished runs", opened),
        _memory(f"from {few:,} to {few + runs:,}", memory),
        _lists(f"time to list the newest 100 of {few + 2 * runs:,} runs", used),
        _signal(f"among {few + runs:,}", used),
    ]


def _opening(beside: str, opened: list[dict[str, float]]) -> Row:
    figures = {name: p50([one[name] for one in opened]) for name in ("commit_ms", "open_ms")}
    return Row(
        "open_stored",
        f"time from opening to the first commit, {beside}",
        f"{figures['commit_ms']:.0f} ms",
        figures,
        [Limit("commit_ms", "", at_most=300, unit="ms")],
    )


def _memory(grown: str, figures: dict[str, float]) -> Row:
    return Row(
        "stored_memory",
        f"memory and disk for each further parked run, {grown}",
        f"{figures['memory_bytes']:.0f} B, {figures['disk_bytes']:.0f} B",
        figures,
        [
            Limit("memory_bytes", "memory", at_most=50, unit="B"),
            Limit("disk_bytes", "disk", at_most=400, unit="B"),
        ],
        [f"lists and signals took {figures['used_mib']:.0f} MiB more: caches, 8 MiB each at most"],
    )


def _lists(what: str, used: dict[str, float]) -> Row:
    newest, status, attribute = (used[f"{name}_p50_ms"] for name in LISTED)
    return Row(
        "lists",
        f"{what}: all, by status, by attribute",
        f"{newest:.1f} ms, {status:.1f} ms, {attribute:.1f} ms",
        used,
        [Limit(f"{name}_p50_ms", f"{name} p50", at_most=20, unit="ms") for name in LISTED],
    )


def _signal(of_runs: str, used: dict[str, float]) -> Row:
    return Row(
        "signal_stored",
        f"time from a signal to the next step of one parked run {of_runs}",
        f"{used['signal_p50_ms']:.2f} ms",
        used,
        [Limit("signal_p50_ms", "p50", at_most=2, unit="ms")],
        [f"p99 {used['signal_p99_ms']:.1f} ms"],
    )


def main() -> None:
    what, directory = sys.argv[1], Path(sys.argv[2])
    match what:
        case "open":
            print(json.dumps(asyncio.run(first_commit(directory))))
        case "use":
            print(json.dumps(asyncio.run(use(directory, int(sys.argv[3])))))
        case _:
            print(table(measure(directory, quick=False, runs=int(sys.argv[3]))))


if __name__ == "__main__":
    main()
