"""Check that children and cancellations scale: `python -m bench.children [COUNT]`.

Prints three ratios with their bounds, and exits with 1 if one is missed. COUNT is 10,000 by
default. Each measurement runs in a process of its own, on a directory, and includes the run store's
work up to the close of the engine. CPU time is the least of three trials.

The cost of a small parent is the mean of ten in a row. Both sizes thus write the same amount, and
pay alike for the log's next segment and for the size of the store.
"""

from __future__ import annotations

import asyncio
import functools
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from bench.parked import id_of, resident_mib, until, until_parked
from fusee import Context, Engine, workflow
from fusee.base.limits import MIB
from fusee.io.host.environment import Environment
from fusee.runtime.backends.standalone import open_directory_backend
from fusee.sdk.registry import Registry

COUNT = 10_000
TRIALS = 3
BUDGET_BYTES = 32 * MIB
"""The memory budget while cancelling. 10,000 loaded runs would need about three times as much."""
CALLERS = 100


async def add_one(number: int) -> int:
    return number + 1


@workflow
async def leaf(ctx: Context, number: int) -> int:
    return await ctx.step(add_one, number)


@workflow
async def parent(ctx: Context, count: int) -> int:
    children = (ctx.child(leaf, id_of(ctx.info.id, n), n) for n in range(count))
    return sum(await asyncio.gather(*children))


@workflow
async def waits(ctx: Context) -> None:
    await ctx.wait_for("never")


async def cpu_s(directory: Path, count: int, *, parents: int) -> float:
    """Return the CPU time of `count` runs of one step, started by parents or else from outside."""
    async with Engine.open(directory, workflows=[leaf, parent]) as engine:
        began_s, size = time.process_time(), count // (parents or 1)
        if parents:
            totals = [await engine.run(parent, f"parent{n}", size) for n in range(parents)]
        else:
            runs = (engine.run(leaf, id_of("outside", n), n) for n in range(count))
            totals = [sum(await asyncio.gather(*runs))]
        assert set(totals) == {size * (size + 1) // 2}
    return time.process_time() - began_s


async def park_runs(directory: Path, count: int) -> float:
    """Leave `count` parked runs in a directory."""
    assemble = functools.partial(open_directory_backend, directory)
    environment = Environment(park_after_s=0.0)
    async with Engine(assemble, Registry([waits]), environment=environment) as engine:
        await asyncio.gather(*(engine.start(waits, id_of("waits", n)) for n in range(count)))
        await until_parked(engine)
    return count


async def cancel_runs(directory: Path, count: int) -> float:
    """Cancel the parked runs, and return the most memory that this has added, in bytes."""
    async with Engine.open(directory, workflows=[waits], memory_bytes=BUDGET_BYTES) as engine:
        before_mib = most_mib = resident_mib()

        async def cancel_some(first: int) -> None:
            nonlocal most_mib
            for number in range(first, count, CALLERS):
                await engine.get(waits, id_of("waits", number)).cancel()
                most_mib = most_mib if first else max(most_mib, resident_mib())

        await asyncio.gather(*map(cancel_some, range(CALLERS)))
        await until(lambda: not engine.runtime.core.table.open_count)
        return (max(most_mib, resident_mib()) - before_mib) * MIB


PARTS = {
    "one": functools.partial(cpu_s, parents=1),
    "ten": functools.partial(cpu_s, parents=10),
    "outside": functools.partial(cpu_s, parents=0),
    "park": park_runs,
    "cancel": cancel_runs,
}


def measure(count: int, *parts: str) -> float:
    """Run parts in processes of their own on one new directory, and return the last figure."""
    output = b""
    with tempfile.TemporaryDirectory(dir=".") as directory:
        for part in parts:
            command = [sys.executable, "-m", "bench.children", str(count), part, directory]
            output = subprocess.check_output(command)
    return float(output)


def main(count: int) -> int:
    """Print the three ratios, and return the exit code."""
    trials = [[measure(count, part) for part in ("one", "ten", "outside")] for _ in range(TRIALS)]
    many_s, ten_s, outside_s = map(min, zip(*trials, strict=True))
    few_s = ten_s / 10
    added_bytes = measure(count, "park", "cancel")
    rows = (
        (f"CPU of {count:,} children over that of {count // 10:,}", many_s, few_s, "s", 12),
        ("CPU of children over that of runs started from outside", many_s, outside_s, "s", 1.5),
        (
            f"memory added by cancelling {count:,} parked runs over the budget",
            *(added_bytes / MIB, BUDGET_BYTES / MIB, "MiB", 1),
        ),
    )
    for text, value, base, unit, bound in rows:
        print(f"{text}: {value:.2f} / {base:.2f} {unit} = {value / base:.2f} (at most {bound})")
    return int(any(value / base > bound for _, value, base, _, bound in rows))


if __name__ == "__main__":
    size = int(sys.argv[1]) if len(sys.argv) > 1 else COUNT
    if len(sys.argv) > 2:
        print(asyncio.run(PARTS[sys.argv[2]](Path(sys.argv[3]), size)))
    else:
        sys.exit(main(size))
