"""Check that the size of a queue's backlog costs nothing: `python -m bench.queues [RUNS]`.

Compares a backlog of RUNS runs (default: 1,000,000) over 10,000 keys with one of a hundredth, and
exits with 1 if a row misses its bound. Each figure comes from a process of its own.
`python -m bench.engines.queues` has the comparison with DBOS.
"""

from __future__ import annotations

import asyncio
import functools
import logging
import sys
import tempfile
from concurrent.futures import ProcessPoolExecutor
from contextlib import AsyncExitStack
from multiprocessing import get_context
from pathlib import Path
from time import perf_counter, process_time
from typing import TYPE_CHECKING, Any

from bench.deployment import ROOT, cluster_command, group_addresses
from bench.parked import id_of, impatient, resident_mib, until, until_parked
from bench.rows import Limit, Row, exit_code, table
from fusee import Cluster, Context, Engine, Queue, workflow

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine

RUNS, RUNS_QUICK = 1_000_000, 2_000
WAVE = 1_000
"""How many starts are in flight at a time."""
TRIALS = 3
BACKLOG = Queue("backlog", concurrency=100)
OTHER = Queue("other", concurrency=100)
served: list[str] = []


async def serve(name: str) -> None:
    served.append(name)


@workflow
async def job(ctx: Context) -> None:
    await ctx.step(serve, ctx.info.id)


async def enqueue(engine: Engine, first: int, last: int, keys: int, *, waits: bool = True) -> None:
    """Start runs in the paused queue. With `waits`, each wave leaves memory before the next."""
    await engine.queues.pause(BACKLOG)
    for number in range(first, last, WAVE):
        views = {
            n: engine.options(queue=BACKLOG.key(n % keys))
            for n in range(number, min(number + WAVE, last))
        }
        await asyncio.gather(*(view.start(job, id_of("job", n)) for n, view in views.items()))
        if waits:
            await engine.count("id = 'none'")  # The store catches up at once.
            await until_parked(engine)


async def admit(engine: Engine, count: int) -> None:
    """Let at least so many runs of the backlog end."""
    served.clear()
    await engine.queues.resume(BACKLOG)
    await until(lambda: len(served) >= count)
    await engine.queues.pause(BACKLOG)


async def fill(directory: Path, few: int, many: int) -> float:
    """Fill a backlog with `few` keys. Return the memory of each run beyond the first `few`."""
    async with impatient(directory, [job]) as engine:
        await enqueue(engine, 0, few, few)
        before_mib = resident_mib()
        await enqueue(engine, few, many, few)
        return (resident_mib() - before_mib) * 2**20 / max(1, many - few)


async def open_s(directory: Path) -> float:
    """Return the time from opening to the result of a run in another queue."""
    began = perf_counter()
    async with Engine.open(directory, workflows=[job]) as engine:
        await engine.options(queue=OTHER, reuse="allow").run(job, "first")
        return perf_counter() - began


async def admission_cpu_us(directory: Path, count: int) -> float:
    """Return the CPU time for each run that is taken from the backlog and executed."""
    async with Engine.open(directory, workflows=[job]) as engine:
        began = process_time()
        await admit(engine, count)
        await engine.count("id = 'none'")
        return (process_time() - began) / len(served) * 1e6


async def run_cpu_us(directory: Path, count: int, is_queued: bool) -> float:
    """Return the CPU time of a run of one step, from its start to its result."""
    async with Engine.open(directory, workflows=[job]) as engine:
        view, began = engine.options(queue=BACKLOG) if is_queued else engine, process_time()
        for number in range(0, count, WAVE):
            await asyncio.gather(*(view.run(job, id_of("job", number + n)) for n in range(WAVE)))
        await engine.count("id = 'none'")
        return (process_time() - began) / (number + WAVE) * 1e6


async def runs_ahead(directory: Path, count: int) -> float:
    """Return how many runs of one customer's backlog begin before another customer's run."""
    async with impatient(directory, [job]) as engine:
        await enqueue(engine, 0, count, 1)
        await engine.options(queue=BACKLOG.key("another")).start(job, "another")
        await admit(engine, 1)
        await until(lambda: "another" in served)
        return served.index("another")


async def failover_s(directory: Path, runs: int, keys: int) -> float:
    """Return the least time from a request for a handover to the result of a queued run."""
    addresses = group_addresses()
    async with AsyncExitStack() as stack:
        engines = [
            await stack.enter_async_context(
                Engine.open(directory / name, workflows=[job], cluster=Cluster(name, addresses))
            )
            for name in addresses
        ]
        await asyncio.to_thread(cluster_command, ROOT, addresses, "init")
        await enqueue(engines[0], 0, runs, keys, waits=False)
        times: list[float] = []
        for _ in range(TRIALS):
            for engine in engines:
                await until_parked(engine)
            primary = next(one for one in engines if one.runtime.controller.leads)
            began = perf_counter()
            primary.runtime.core.log.hand_over(None, lambda: None)  # type: ignore[attr-defined]
            await until(lambda one=primary: not one.runtime.controller.leads)  # type: ignore[misc]
            await primary.options(queue=OTHER, reuse="allow").run(job, "first")
            times.append(perf_counter() - began)
        return min(times)


def _run(work: Callable[..., Coroutine[Any, Any, float]], *args: Any) -> float:
    logging.getLogger("fusee").setLevel(logging.ERROR)
    return asyncio.run(work(*args))


def apart(work: Callable[..., Coroutine[Any, Any, float]], *args: Any) -> float:
    """Return a figure that a new process has measured."""
    with ProcessPoolExecutor(1, get_context("spawn")) as process:
        return process.submit(_run, work, *args).result()


def ratio_row(name: str, text: str, pair: tuple[float, float], unit: str, bound: float) -> Row:
    """Return the row for the first figure over the second."""
    ratio = pair[0] / pair[1]
    limits = [Limit("ratio", "", at_most=bound)]
    notes = [f"{pair[0]:,.1f} {unit} against {pair[1]:,.1f} {unit}"]
    return Row(f"queue_{name}", text, f"{ratio:.2f}", {"ratio": ratio}, limits, notes)


def measure(place: Path, *, quick: bool, runs: int = RUNS) -> list[Row]:
    """Return the rows of queues."""
    many, trials = (RUNS_QUICK, 1) if quick else (runs, TRIALS)
    few, backlog = many // 100, f"a backlog of {many:,} runs"
    large, small, empty = place / "large", place / "small", place / "empty"
    new = functools.partial(tempfile.mkdtemp, dir=place)

    def least(work: Callable[..., Any], directory: Path | None, *args: Any) -> float:
        return min(apart(work, directory or Path(new()), *args) for _ in range(trials))

    grown = apart(fill, large, few, many)
    apart(fill, small, few, few)
    apart(fill, empty, 0, 0)
    opening = least(open_s, large) * 1e3, least(open_s, empty) * 1e3
    count = max(1, few // (trials + 1))  # Each trial takes more runs from the same backlog.
    admission = least(admission_cpu_us, large, count), least(admission_cpu_us, small, count)
    cpu = least(run_cpu_us, None, 2 * few, True), least(run_cpu_us, None, 2 * few, False)
    full_ms, idle_ms = (apart(failover_s, Path(new()), size, few) * 1e3 for size in (many, 0))
    ahead = apart(runs_ahead, Path(new()), many // 10)
    return [
        Row(
            "queue_memory",
            f"Memory for each further queued run, from {few:,} to {many:,} runs over {few:,} keys",
            f"{grown:.0f} B",
            {"bytes": grown},
            [Limit("bytes", "", at_most=50, unit="B")],
        ),
        ratio_row("admission", f"CPU of a run from {backlog}, over {few:,}", admission, "µs", 1.5),
        ratio_row("open", f"Opening with {backlog}, over an empty queue", opening, "ms", 3),
        ratio_row("failover", f"A handover with {backlog}, over none", (full_ms, idle_ms), "ms", 3),
        ratio_row("run", "CPU of a queued run of one step, over a direct one", cpu, "µs", 1.6),
        Row(
            "queue_fairness",
            f"Runs of a customer's backlog of {many // 10:,} that begin before another's run",
            f"{ahead:.0f}",
            {"runs": ahead},
            [Limit("runs", "", at_most=1)],
        ),
    ]


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(dir=".", prefix=".fusee-bench-") as where:
        rows = measure(Path(where), quick=False, runs=int(sys.argv[1]) if sys.argv[1:] else RUNS)
    print(table(rows))
    sys.exit(exit_code(rows))
