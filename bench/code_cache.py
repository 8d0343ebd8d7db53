"""The real memory of a full cache of parked runs' code (PK-11), beside the engine's estimate.

One process parks runs until the cache drops the first. Another parks as many without a cache. The
figure is the difference between their resident sizes.
"""

from __future__ import annotations

import asyncio
import gc
import json
import sys
import tempfile
from contextlib import closing
from pathlib import Path

from bench.harness.deployment import ROOT, BenchmarkError, ChildProcess
from bench.harness.rows import Row, failed_row, progress
from bench.parked import impatient, resident_mib, until
from bench.shapes.steps import Order, revise_model, value_of
from fusee import Context, Signal, workflow
from fusee.base.limits import MEMORY_BYTES, MIB
from fusee.engine.residency.park import CACHED_RUNS_MAX
from fusee.engine.residency.weight import weight_of
from fusee.runtime.store_sync.eviction import CACHE_SHARE

NAME = "code_cache"
KEEPS = {"last": "only its last model", "all": "all its models"}
STEPS = 90
"""The engine would wait longer before it parks a run with more than 100 turns (PK-9)."""
WAVE_RUNS = 5
finish = Signal[None]("finish")


@workflow
async def revisions(ctx: Context, keeps: str) -> int:
    kept: list[Order] = [value_of("model", 1)]
    for _ in range(STEPS):
        kept.append(await ctx.step(revise_model, kept[-1]))
        if keeps == "last":
            del kept[0]
    await ctx.wait_for(finish)
    return kept[-1].revision


async def fill(directory: str, keeps: str, cache_bytes: int, runs_max: int) -> dict[str, float]:
    """Park runs until the cache overflows, or until there are `runs_max`."""
    async with impatient(Path(directory), [revisions]) as engine:
        engine.runtime.scheduler.parking.cached_bytes_max = cache_bytes
        in_memory, started = engine.runtime.core.table.open_runs, 0
        weights: list[int] = []
        while started < runs_max and (not cache_bytes or len(weights) == started):
            wave = range(started, started := started + WAVE_RUNS)
            await asyncio.gather(*(engine.start(revisions, f"run-{n}", keeps) for n in wave))
            await until(lambda: all(run.is_parked for run in in_memory()))
            await engine.count("id = 'none'")  # The run store must catch up to answer.
            gc.collect()
            weights = [weight_of(run) for run in in_memory() if run.program is not None]
        found = {
            "started": started,
            "runs": len(weights),
            "estimate_mib": sum(weights) / MIB,
            "real_mib": resident_mib(),
        }
        newest = engine.get(revisions, f"run-{started - 1}")
        await newest.signal(finish, None)
        if await newest.result() != STEPS or bool(weights) != bool(cache_bytes):
            raise BenchmarkError(f"a run lost a step, or the cache did not obey its limit: {found}")
    return found


def _filled(place: Path, *arguments: object) -> dict[str, float]:
    with tempfile.TemporaryDirectory(dir=place) as name:
        command = ["-m", "bench.code_cache", json.dumps([f"{name}/data", *arguments])]
        with closing(ChildProcess(ROOT, command, Path(name, "engine.log"))) as process:
            return dict(process.receive())


def _row(name: str, keeps: str, cache_bytes: int, place: Path) -> Row:
    figures = _filled(place, keeps, cache_bytes, CACHED_RUNS_MAX)
    figures["real_mib"] -= _filled(place, keeps, 0, figures["started"])["real_mib"]
    text = "{real_mib:,.0f} MiB for {runs:,} runs; the engine estimates {estimate_mib:,.0f} MiB"
    title = f"memory of a full cache, if code keeps {KEEPS[keeps]} from {STEPS} steps of 1 KB"
    return Row(name, title, text.format_map(figures), figures)


def measure(place: Path, *, quick: bool) -> list[Row]:
    """Return a row for each kind of code."""
    rows: list[Row] = []
    cache_bytes = 4 * MIB if quick else MEMORY_BYTES // CACHE_SHARE
    for keeps in KEEPS:
        with progress(name := f"{NAME}_{keeps}"):
            try:
                rows.append(_row(name, keeps, cache_bytes, place))
            except BenchmarkError as error:
                rows.append(failed_row(name, str(error)))
    return rows


if __name__ == "__main__":
    print(json.dumps(asyncio.run(fill(*json.loads(sys.argv[1])))), flush=True)
