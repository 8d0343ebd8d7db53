"""Check that the size of a queue's backlog costs nothing: `python -m bench.features.queues [RUNS]`.

Compares a backlog of RUNS runs (default: 1,000,000) with one of a hundredth, which has a key for
each run, and exits with 1 if a row misses its bound. bench/METHOD.md has the method.
`python -m bench.engines.queues` has the comparison with DBOS.
"""

from __future__ import annotations

import asyncio
import itertools
import logging
import os
import shutil
import sys
import tempfile
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from contextlib import ExitStack, closing
from multiprocessing import get_context
from pathlib import Path
from time import perf_counter, process_time
from typing import TYPE_CHECKING, Any

from bench.features.queue_worker import BACKLOG, OTHER, job, served
from bench.harness import filled, paired
from bench.harness.deployment import REPLICAS, ROOT, BenchmarkError, Deployment, compile_tree
from bench.harness.loads import Load
from bench.harness.rows import Limit, Row, exit_code, no_worse, progress, table
from bench.harness.stats import p50
from bench.parked import id_of, impatient, resident_mib, until
from bench.ratios import alternate
from fusee import Engine
from fusee.store.location import FILE

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine, Sequence

Pair = tuple[float, float]

RUNS, RUNS_QUICK = 1_000_000, 2_000
WAVE = 1_000
"""How many starts are in flight at a time."""
ADMISSIONS, OPENINGS, KILLS = 3, 5, 7
"""How many samples each side of these rows has."""
WINDOW = paired.Window(seconds=8, samples=4)
REST_S = 0.3

# ------------------------------------------------------------ the work of a process


async def enqueue(engine: Engine, name: str, numbers: range, keys: int) -> None:
    """Start runs in the paused queue. Each wave leaves memory before the next."""
    await engine.queues.pause(BACKLOG)
    for first in range(0, len(numbers), WAVE):
        starts = (
            engine.options(queue=BACKLOG.key(n % keys)).start(job, id_of(name, n))
            for n in numbers[first : first + WAVE]
        )
        await asyncio.gather(*starts)
        while engine.runtime.core.table.open_runs():
            await engine.count("id = 'none'")  # The store catches up at once.
            await asyncio.sleep(0.002)


async def admit(engine: Engine, count: int) -> None:
    """Let at least so many runs of the backlog end."""
    served.clear()
    await engine.queues.resume(BACKLOG)
    await until(lambda: len(served) >= count)
    await engine.queues.pause(BACKLOG)


async def check_backlog(engine: Engine, runs: int) -> None:
    """Raise `BenchmarkError` unless so many runs wait."""
    if (waiting := sum(queue.waiting for queue in await engine.queues.list())) != runs:
        raise BenchmarkError(f"{waiting:,} runs wait, and not {runs:,}")


async def fill(directory: Path, runs: int) -> None:
    """Make a directory with a backlog that has a key for each run."""
    async with impatient(directory, [job]) as engine:
        await engine.options(queue=OTHER).run(job, "first")
        await enqueue(engine, "job", range(runs), runs)


async def multiply(directory: Path, runs: int) -> None:
    """Add copies of the waiting runs to the store, until it has so many."""
    state, stored = filled.read(directory)
    real = sorted(itertools.chain(*stored.values()), key=lambda run: run[0].number)
    waiting = [run for run in real if run[0].id.startswith("job-")]
    ahead = state.last_number + 1 - len(waiting)
    copies = (
        filled.copy_of(waiting[n % len(waiting)], id_of("job", n), ahead + n, state.last_started_us)
        for n in range(len(waiting), runs)
    )
    filled.rebuild(directory, state, itertools.chain(real, copies), ahead + runs - 1)


async def open_ms(directory: Path, runs: int) -> float:
    """Return the time from opening to the result of a run in another queue."""
    began = perf_counter()
    async with Engine.open(directory, workflows=[job]) as engine:
        await engine.options(queue=OTHER, reuse="allow").run(job, "first")
        elapsed_s = perf_counter() - began
        await check_backlog(engine, runs)
    return elapsed_s * 1e3


async def admission_cpu_us(directory: Path, count: int) -> float:
    """Return the CPU time for each run that is taken from the backlog and executed."""
    async with Engine.open(directory, workflows=[job]) as engine:
        began = process_time()
        await admit(engine, count)
        await engine.count("id = 'none'")
        return (process_time() - began) / len(served) * 1e6


async def working_mib(directory: Path, keys: int) -> float:
    """Return the memory of an engine that has added a run to each key, and served each key."""
    async with impatient(directory, [job]) as engine:
        await enqueue(engine, "more", range(keys), keys)
        await admit(engine, keys)
        await engine.count("id = 'none'")
        return resident_mib()


async def one_customer(directory: Path, runs: int) -> Pair:
    """Enqueue one customer's backlog, and then another customer's.

    Return the memory of each run in the second half, and how many begin before the other's run.
    """
    async with impatient(directory, [job]) as engine:
        await enqueue(engine, "job", range(runs // 2), 1)
        before_mib = resident_mib()
        await enqueue(engine, "job", range(runs // 2, runs), 1)
        grown_bytes = (resident_mib() - before_mib) * 2**20 / (runs - runs // 2)
        await engine.options(queue=BACKLOG.key("another")).start(job, "another")
        await engine.queues.resume(BACKLOG)
        await until(lambda: "another" in served)
        return grown_bytes, served.index("another")


def _run[T](work: Callable[..., Coroutine[Any, Any, T]], *args: Any) -> T:
    logging.getLogger("fusee").setLevel(logging.ERROR)
    return asyncio.run(work(*args))


def apart[T](work: Callable[..., Coroutine[Any, Any, T]], *args: Any) -> T:
    """Return the result of some work in a new process."""
    with ProcessPoolExecutor(1, get_context("spawn")) as process:
        return process.submit(_run, work, *args).result()


def on_one_core(
    work: Callable[..., Coroutine[Any, Any, float]], directories: Sequence[Path], *args: Any
) -> list[float]:
    """Return a figure for each directory, from new processes that take turns on one core."""
    core = {max(os.sched_getaffinity(0))}
    with ExitStack() as stack:
        pools = [
            stack.enter_context(ProcessPoolExecutor(1, get_context("spawn"))) for _ in directories
        ]
        for pool in pools:
            pool.submit(os.sched_setaffinity, 0, core).result()
            pool.submit(resident_mib).result()  # Its imports are done before either begins.
        sides = zip(pools, directories, strict=True)
        figures = [pool.submit(_run, work, directory, *args) for pool, directory in sides]
        return [figure.result() for figure in figures]


# ------------------------------------------------------------ the rows


def medians(sample: Callable[[int], float], count: int) -> Pair:
    """Return the medians of the sides 0 and 1, which are sampled by turns."""
    samples: tuple[list[float], list[float]] = [], []
    for number in range(count):
        for side in alternate(number):
            samples[side].append(sample(side))
    return p50(samples[0]), p50(samples[1])


def start_group(stack: ExitStack, place: Path, origin: Path, store: Path, runs: int) -> Deployment:
    """Make a group from a copy of a standalone directory, and give each replica this store."""
    shutil.copytree(origin, place / REPLICAS[0])
    group = Deployment(ROOT, place, is_replicated=True, module="bench.features.queue_worker")
    stack.enter_context(closing(group)).start("--from", REPLICAS[0])
    group.settle(REST_S)
    group.close()
    for name in REPLICAS:  # The log lacks the copied runs, so replication cannot bring them.
        for old in (place / name).glob(f"{FILE}*"):
            old.unlink()
        shutil.copy(store, place / name / FILE)
    os.sync()
    group.start()
    group.settle(4 * REST_S)  # A new group adapts its timeouts during its first seconds.
    check_group(group, runs)
    return group


def check_group(group: Deployment, runs: int) -> None:
    """Raise `BenchmarkError` unless so many runs wait on the primary."""
    if (waiting := group.primary().call("backlog")) != runs:
        raise BenchmarkError(f"{waiting:,} runs wait in the group, and not {runs:,}")


def failover_ms(place: Path, sides: Sequence[tuple[Path, Path, int]], kills: int) -> Pair:
    """Return the time from killing a primary to the result of a queued run, in two groups."""
    with ExitStack() as stack:
        above = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=place)))
        groups = [start_group(stack, above / str(n), *side) for n, side in enumerate(sides)]

        def sample(side: int) -> float:
            elapsed_ms = groups[side].failover_ms(REST_S)
            check_group(groups[side], sides[side][2])
            return elapsed_ms

        return medians(sample, kills)


def run_cpu_us(place: Path, *, quick: bool) -> Pair:
    """Return the CPU time of a queued run of one step, and of a direct one."""
    sides = [paired.Side(Load(kind, runs=WAVE, steps=1)) for kind in ("queued", "runs")]
    queued, direct = paired.measure_pair(sides, place, paired.QUICK if quick else WINDOW)
    return paired.mean_cpu_us(queued), paired.mean_cpu_us(direct)


def ratio_row(name: str, text: str, pair: Sequence[float], unit: str, bound: float) -> Row:
    """Return the row for the first figure over the second."""
    ratio = pair[0] / pair[1]
    limits = [Limit("ratio", "", at_most=bound)]
    notes = [f"{pair[0]:,.1f} {unit} against {pair[1]:,.1f} {unit}"]
    return Row(f"queue_{name}", text, f"{ratio:.2f}", {"ratio": ratio}, limits, notes)


def memory_row(name: str, text: str, each_bytes: float, limit: Limit) -> Row:
    """Return the row for the memory of a run."""
    return Row(f"queue_{name}", text, f"{round(each_bytes)} B", {"bytes": each_bytes}, [limit])


def measure(place: Path, *, quick: bool, runs: int = RUNS) -> list[Row]:
    """Return the rows of queues."""
    many = RUNS_QUICK if quick else runs
    admissions, openings, kills = (1, 1, 1) if quick else (ADMISSIONS, OPENINGS, KILLS)
    few, backlog = many // 100, f"a backlog of {many:,} runs"
    large, small, empty = (place.resolve() / name for name in ("large", "small", "empty"))
    compile_tree(ROOT)
    with progress("filling"), ThreadPoolExecutor(1) as thread:
        # These figures do not depend on time, so they are taken meanwhile.
        customer = thread.submit(apart, one_customer, place / "one", many // 10)
        apart(fill, empty, 0)
        apart(fill, small, few)
        shutil.copytree(small, large)
        apart(multiply, large, many)
        grown_bytes, ahead = customer.result()
    with progress("failover"):
        groups = (small, large / FILE, many), (empty, empty / FILE, 0)
        failover = failover_ms(place.resolve(), groups, kills)
    with progress("opening, admission and memory"):
        opened = (large, many), (empty, 0)
        opening = medians(lambda side: apart(open_ms, *opened[side]), openings)
        count = max(1, few // (admissions + 1))  # Each sample takes more runs from the backlog.
        pairs = [on_one_core(admission_cpu_us, (large, small), count) for _ in range(admissions)]
        admission = sorted(pairs, key=lambda pair: pair[0] / pair[1])[admissions // 2]
        added_mib = apart(working_mib, large, few) - apart(working_mib, small, few)
    cpu = run_cpu_us(place.resolve(), quick=quick)
    return [
        memory_row(
            "memory",
            f"Memory for each further queued run, from {few:,} to {many:,} runs over {few:,} keys",
            added_mib * 2**20 / (many - few),
            Limit("bytes", "", at_most=50, unit="B"),
        ),
        memory_row(
            "growth",
            f"Memory for each start while a backlog grows from {many // 20:,} to {many // 10:,}",
            grown_bytes,
            no_worse("bytes", 145, "B"),
        ),
        ratio_row(
            "admission", f"CPU of a run from {backlog}, relative to {few:,}", admission, "µs", 1.5
        ),
        ratio_row(
            "open", f"Time to open with {backlog}, relative to an empty queue", opening, "ms", 3
        ),
        ratio_row(
            "failover",
            f"Time to fail over with {backlog}, relative to an empty queue",
            failover,
            "ms",
            3,
        ),
        ratio_row(
            "run", "CPU of a queued run of one step, relative to a direct one", cpu, "µs", 1.6
        ),
        Row(
            "queue_fairness",
            f"Runs of a customer's backlog of {many // 10:,} that begin before another customer's",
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
