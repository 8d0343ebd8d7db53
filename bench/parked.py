"""Measure parked runs: a burst of timers, and the memory that each run keeps.

storm DIR COUNT        runs that sleep until the same second: in which order, how late
park DIR FIRST LAST    runs that wait for a signal, for 30 days at most, until LAST are parked;
                       memory is what was added after the first FIRST
"""

from __future__ import annotations

import asyncio
import functools
import json
import random
import subprocess
import sys
from collections.abc import Callable
from datetime import datetime, timedelta
from pathlib import Path
from time import perf_counter
from typing import Any

from bench.harness.rows import Limit, Row
from bench.harness.stats import p50, p99
from fusee import Context, Engine, Signal, Workflow, workflow
from fusee.base.limits import TURNS_PER_ITERATION_MAX
from fusee.io.host.environment import Environment
from fusee.runtime.backends.standalone import open_directory_backend
from fusee.sdk.registry import Registry

SCAN_PAUSE_S = 0.01
"""Without a pause, the parking scans spin, and can keep the GIL from the store that they await."""
STORM, STORM_QUICK = 10_000, 500
WAVE = 5_000
ASKED = 300
PROBE = 1_000
"""So many runs tell how long it takes to start some and let them leave memory, ..."""
LEAVING_S_MIN = 10.0
"""... but for this: few leave it sooner than their share of many."""
go = Signal[float]("go")

latencies_ms: list[float] = []
served: list[int] = []


async def note(since_s: float) -> None:
    """The step after the signal."""
    latencies_ms.append((perf_counter() - since_s) * 1000)


@workflow
async def waits(ctx: Context) -> None:
    await ctx.step(note, await ctx.wait_for(go, timeout="30d"))


@workflow
async def sleeps(ctx: Context, number: int, until: datetime) -> None:
    await ctx.sleep_until(until)
    await ctx.step(serve, number)


async def serve(number: int) -> None:
    """What a run does when its time has come."""
    served.append(number)


def resident_mib() -> float:
    return int(Path("/proc/self/statm").read_text().split()[1]) * 4096 / (1 << 20)


async def until(condition: Callable[[], bool]) -> None:
    """Look again and again: the engine tells nobody of these."""
    while not condition():  # noqa: ASYNC110
        await asyncio.sleep(0.01)


async def until_parked(engine: Engine) -> None:
    """Wait until no run is in memory."""
    await until(lambda: not engine.runtime.core.table.open_runs())


def id_of(kind: str, number: int) -> str:
    return f"{kind}-{number:09d}"


async def signal_some(engine: Engine, ids: list[str]) -> None:
    """Wake parked runs one after the other; `latencies_ms` says how soon each took its step."""
    for workflow_id in ids:
        run = engine.get(waits, workflow_id)
        await run.signal(go, perf_counter())
        await run.result()


def impatient(
    directory: Path, workflows: list[Workflow[Any, Any]], *, caches_code: bool = True
) -> Engine:
    """Return an engine that parks runs as soon as they wait, and not after seconds.

    With `caches_code`, a run with a long journal stays in memory nevertheless.
    """
    assemble = functools.partial(open_directory_backend, directory)
    environment = Environment(park_after_s=SCAN_PAUSE_S, caches_code=caches_code)
    return Engine(assemble, Registry(workflows), environment=environment)


async def start_until(engine: Engine, first: int, last: int) -> None:
    """Start runs and let them leave memory, a few at a time.

    Python hardly gives back what it once had, so their greatest number at a time must not grow.
    """
    for number in range(first, last, WAVE):
        wave = range(number, min(number + WAVE, last))
        await asyncio.gather(*(engine.start(waits, id_of("waits", one)) for one in wave))
        await until_parked(engine)


async def park(directory: Path, first: int, last: int) -> dict[str, float]:
    """Park runs, then signal some of them."""
    async with impatient(directory, [waits]) as engine:
        await start_until(engine, 0, first)
        before_mib = resident_mib()
        await start_until(engine, first, last)
        grown = (resident_mib() - before_mib) * (1 << 20) / (last - first)
        asked = random.Random(1).sample(range(last), min(ASKED, last))
        await signal_some(engine, [id_of("waits", number) for number in asked])
    disk = (directory / "runs.db").stat().st_size / last
    return {
        "memory_bytes": grown,
        "disk_bytes": disk,
        "resident_mib": before_mib,
        "signal_p50_ms": p50(latencies_ms),
        "signal_p99_ms": p99(latencies_ms),
    }


async def storm(directory: Path, count: int) -> dict[str, float]:
    """Let many runs sleep until one second, and see when each is served."""
    async with impatient(directory, [waits, sleeps]) as engine:
        begun = perf_counter()
        await start_until(engine, 0, PROBE)
        leaving_s = (perf_counter() - begun) * max(1, count / PROBE)
        begins = datetime.now().astimezone() + timedelta(seconds=LEAVING_S_MIN + 3 * leaving_s)
        dues = [begins + timedelta(seconds=number / count) for number in range(count)]
        for first in range(0, count, WAVE):
            wave = range(first, min(first + WAVE, count))
            started = (engine.start(sleeps, f"sleeps-{n}", n, dues[n]) for n in wave)
            await asyncio.gather(*started)
        await until_parked(engine)
        assert not served, "all of them have left memory before the first one is due"
        before_mib = resident_mib()
        await until(lambda: len(served) == count)
        late_s = (datetime.now().astimezone() - dues[-1]).total_seconds()
        grown_mib = resident_mib() - before_mib
    overtaken = max(abs(place - number) for place, number in enumerate(served))
    return {"late_s": late_s, "overtaken": overtaken, "grown_mib": grown_mib}


# ------------------------------------------------------------ the rows


def measure(place: Path, *, quick: bool) -> list[Row]:
    """A storm of timers."""
    command = [sys.executable, "-m", "bench.parked", "storm", str(place / "storm")]
    count = STORM_QUICK if quick else STORM
    # Its errors are ours.
    done = subprocess.run([*command, str(count)], stdout=subprocess.PIPE, check=True)
    stormy: dict[str, float] = json.loads(done.stdout)
    return [
        Row(
            "storm",
            "delay of the last timer, when the timers of all parked runs are due within one second",
            f"{stormy['late_s']:.2f} s late",
            stormy,
            [
                Limit("late_s", "last", at_most=5, unit="s late"),
                Limit(
                    "overtaken", "", at_most=TURNS_PER_ITERATION_MAX, unit="places from its turn"
                ),
            ],
            [
                f"served at most {stormy['overtaken']:.0f} places from its turn; memory grew by "
                f"{stormy['grown_mib']:.0f} MiB"
            ],
        ),
    ]


def main() -> None:
    what, directory = sys.argv[1], Path(sys.argv[2])
    counts = map(int, sys.argv[3:])
    work = park(directory, *counts) if what == "park" else storm(directory, *counts)
    print(json.dumps(asyncio.run(work)))


if __name__ == "__main__":
    main()
