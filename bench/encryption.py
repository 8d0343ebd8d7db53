"""Measure the CPU time of a small step with payload encryption, over that without it.

Each round runs a chain of dependent steps on a new directory, once with a key and once without. The
figure is the median of the rounds' ratios, and includes the threads of the run store. The command
exits with 1 if it is above the bound.

Run: python -m bench.encryption [--dir DIR] [--quick]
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

from fusee import Context, Engine, workflow

CPU_RATIO_MAX = 1.25
STEPS, ROUNDS = 5_000, 7
STEPS_QUICK, ROUNDS_QUICK = 1_000, 3
TEXT = "x" * 100


async def echo(text: str) -> str:
    return text


@workflow
async def chain(ctx: Context, steps: int) -> None:
    for _ in range(steps):
        await ctx.step(echo, TEXT)


async def cpu_us_per_step(parent: Path, key: bytes | None, steps: int) -> float:
    """Return the process's CPU time for one step, up to the end of closing the engine."""
    with tempfile.TemporaryDirectory(dir=parent) as directory:
        async with Engine.open(Path(directory, "data"), workflows=[chain], key=key) as engine:
            await engine.run(chain, "warm-up", steps // 10)
            began_s = time.process_time()
            await engine.run(chain, "measured", steps)
        return (time.process_time() - began_s) / steps * 1e6


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--dir", type=Path, default=Path(), help="measure on this disk")
    parser.add_argument("--quick", action="store_true", help="a smoke test")
    options = parser.parse_args()
    steps, rounds = (STEPS_QUICK, ROUNDS_QUICK) if options.quick else (STEPS, ROUNDS)
    key = os.urandom(32)
    times: dict[bytes | None, list[float]] = {None: [], key: []}
    for number in range(rounds):
        for one in (key, None) if number % 2 else (None, key):
            times[one].append(asyncio.run(cpu_us_per_step(options.dir, one, steps)))
    ratios = [cost / plain for cost, plain in zip(times[key], times[None], strict=True)]
    print(
        f"CPU time of a step: {median(times[None]):.1f} us without a key,"
        f" {median(times[key]):.1f} us with one\n"
        f"ratio {median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f} in {rounds} rounds),"
        f" bound {CPU_RATIO_MAX}"
    )
    sys.exit(median(ratios) > CPU_RATIO_MAX)


if __name__ == "__main__":
    main()
