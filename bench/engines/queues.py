"""Compare the throughput of Fusee's queue with that of DBOS, at the same durability.

    python -m bench.engines --install-only --only dbos-sqlite --only dbos-postgresql
    python -m bench.engines.queues [RUNS]

Each engine enqueues RUNS runs of one step (default: 2,000) in a queue with a concurrency of 100.
The time is from the first start to the last result. The exit code is 1 unless Fusee has ten times
the rate of DBOS's better database.
"""

from __future__ import annotations

import asyncio
import importlib
import os
import subprocess
import sys
import tempfile
from contextlib import closing
from pathlib import Path
from time import perf_counter

from bench.engines.servers import Servers

NAMES = ("fusee-local", "dbos-sqlite", "dbos-postgresql")
RUNS = 2_000
TRIALS = 3
RATIO_MIN = 10


async def trial(name: str, directory: str, cache: str, runs: str) -> None:
    """Print the runs a second of one engine, and exit."""
    module, _, variant = name.partition("-")
    driver = importlib.import_module(f"bench.engines.drivers.{module}").DRIVER()
    with closing(Servers(Path(directory), Path(cache))) as servers:
        await driver.start(variant, servers)
        await driver.run_queued(range(-20, 0))  # Warm-up.
        began = perf_counter()
        assert await driver.run_queued(range(int(runs))) == int(runs)
        print(int(runs) / (perf_counter() - began), flush=True)
    os._exit(0)


def best_rate(name: str, cache: Path, runs: int) -> float:
    """Return the best rate of an engine in some trials, each in a new directory."""
    python = sys.executable if name == NAMES[0] else cache / "dbos-sdk" / "bin" / "python"
    rates: list[float] = []
    for _ in range(TRIALS):
        with tempfile.TemporaryDirectory(dir=Path.cwd(), prefix=".fusee-bench-") as directory:
            command = [python, "-m", "bench.engines.queues", name, directory, cache, str(runs)]
            output = subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout
            rates.append(float(output.split()[-1]))
    return max(rates)


def main(runs: int) -> int:
    """Print each engine's rate and the ratio, and return the exit code."""
    cache = Path(__file__).resolve().parents[2] / ".fusee-engines"
    rates: list[float] = []
    for name in NAMES:
        rates.append(best_rate(name, cache, runs))
        print(f"{name}: {rates[-1]:,.0f} queued runs a second", flush=True)
    ratio = rates[0] / max(rates[1:])
    print(f"Fusee over DBOS: {ratio:.1f}; the bound is at least {RATIO_MIN}")
    return int(ratio < RATIO_MIN)


if __name__ == "__main__":
    if len(sys.argv) > 2:
        asyncio.run(trial(*sys.argv[1:]))
    sys.exit(main(int(sys.argv[1]) if sys.argv[1:] else RUNS))
