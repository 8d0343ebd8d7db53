"""Check that children and cancellations scale: `python -m bench.features.children [COUNT]`.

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

from bench.harness.rows import Limit, Row, exit_code, table
from bench.parked import id_of, impatient, resident_mib, until, until_parked
from fusee import Context, Engine, workflow
from fusee.base.limits import MIB

COUNT, COUNT_QUICK = 10_000, 200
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
    async with impatient(directory, [waits]) as engine:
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


def run_parts(place: Path, count: int, *parts: str) -> float:
    """Run parts in processes of their own on one new directory, and return the last figure."""
    output = b""
    with tempfile.TemporaryDirectory(dir=place) as directory:
        for part in parts:
            command = [sys.executable, "-m", "bench.features.children", str(count), part, directory]
            output = subprocess.check_output(command)
    return float(output)


def measure(place: Path, *, quick: bool, count: int = COUNT) -> list[Row]:
    """Return the three ratios."""
    count, parts = COUNT_QUICK if quick else count, ("one", "ten", "outside")
    trials = [[run_parts(place, count, p) for p in parts] for _ in range(1 if quick else TRIALS)]
    many_s, ten_s, outside_s = map(min, zip(*trials, strict=True))
    added_mib, budget_mib = run_parts(place, count, "park", "cancel") / MIB, BUDGET_BYTES / MIB
    return [
        Row(
            "children_growth",
            f"Children: CPU of a parent with {count:,} children, relative to {count // 10:,}",
            f"{10 * many_s / ten_s:.1f}",
            {"ratio": 10 * many_s / ten_s},
            [Limit("ratio", "", at_most=12)],
            [f"{many_s:.2f} s against {ten_s / 10:.2f} s"],
        ),
        Row(
            "child_cpu",
            "Children: CPU of a child, relative to a run that is started from outside",
            f"{many_s / outside_s:.2f}",
            {"ratio": many_s / outside_s},
            [Limit("ratio", "", at_most=1.5)],
        ),
        Row(
            "cancel_memory",
            f"Cancelling {count:,} parked runs: added memory, with a budget of {budget_mib:g} MiB",
            f"{added_mib:.1f} MiB",
            {"added_mib": added_mib},
            [Limit("added_mib", "", at_most=budget_mib, unit="MiB")],
        ),
    ]


if __name__ == "__main__":
    size = int(sys.argv[1]) if len(sys.argv) > 1 else COUNT
    if len(sys.argv) > 2:
        print(asyncio.run(PARTS[sys.argv[2]](Path(sys.argv[3]), size)))
    else:
        rows = measure(Path(), quick=False, count=size)
        print(table(rows))
        sys.exit(exit_code(rows))
