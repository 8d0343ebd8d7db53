"""Measure the CPU time of a small step with payload encryption, over that without it.

Each round runs a chain of dependent steps on a new directory, once with a key and once without. The
figure is the median of the rounds' ratios, and includes the threads of the run store. The command
exits with 1 if it is above the bound. It also reports the ratio for an engine in memory, where no
write shares the cost.

Run: python -m bench.features.encryption [--dir DIR] [--quick]
"""

from __future__ import annotations

import argparse
import asyncio
import os
import sys
import tempfile
import time
from pathlib import Path
from statistics import median

from bench.harness.rows import Limit, Row, exit_code, table
from bench.harness.stats import spread
from fusee import Context, Engine, workflow

CPU_RATIO_MAX = 1.25
STEPS, ROUNDS = 3_000, 7
STEPS_QUICK, ROUNDS_QUICK = 1_000, 3
TEXT = "x" * 100


async def echo(text: str) -> str:
    return text


@workflow
async def chain(ctx: Context, steps: int) -> None:
    for _ in range(steps):
        await ctx.step(echo, TEXT)


async def cpu_us_per_step(parent: Path | None, key: bytes | None, steps: int) -> float:
    """Return the CPU time for one step, up to the end of closing. No `parent` means in memory."""
    with tempfile.TemporaryDirectory(dir=parent) as directory:
        path = ":memory:" if parent is None else Path(directory, "data")
        async with Engine.open(path, workflows=[chain], key=key) as engine:
            await engine.run(chain, "warm-up", steps // 10)
            began_s = time.process_time()
            await engine.run(chain, "measured", steps)
        return (time.process_time() - began_s) / steps * 1e6


def ratio_row(parent: Path | None, steps: int, rounds: int) -> Row:
    """Compare steps with and without a key. Only the ratio on disk has a bound."""
    key = os.urandom(32)
    times: dict[bytes | None, list[float]] = {None: [], key: []}
    for number in range(rounds):
        for one in (key, None) if number % 2 else (None, key):
            times[one].append(asyncio.run(cpu_us_per_step(parent, one, steps)))
    ratios = [cost / plain for cost, plain in zip(times[key], times[None], strict=True)]
    label = "in memory" if parent is None else "on disk"
    return Row(
        f"encryption_{label.split()[1]}",
        f"Encryption: CPU of a small step with a key, relative to one without, {label}",
        spread(ratios),
        {"ratio": median(ratios)},
        [] if parent is None else [Limit("ratio", "", at_most=CPU_RATIO_MAX)],
        [f"{median(times[key]):.1f} µs against {median(times[None]):.1f} µs"],
    )


def measure(place: Path, *, quick: bool) -> list[Row]:
    """Return the rows on disk and in memory."""
    steps, rounds = (STEPS_QUICK, ROUNDS_QUICK) if quick else (STEPS, ROUNDS)
    return [ratio_row(parent, steps, rounds) for parent in (place, None)]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--dir", type=Path, default=Path(), help="measure on this disk")
    parser.add_argument("--quick", action="store_true", help="a smoke test")
    options = parser.parse_args()
    rows = measure(options.dir, quick=options.quick)
    print(table(rows))
    return exit_code(rows)


if __name__ == "__main__":
    sys.exit(main())
