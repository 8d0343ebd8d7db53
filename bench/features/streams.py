"""Measure streams: `python -m bench.features --only streams`.

Every engine is standalone and has a directory. METHOD.md gives the method of each row.
"""

from __future__ import annotations

import asyncio
import math
import os
import tempfile
import time
import tracemalloc
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from typing import TYPE_CHECKING, Any, NamedTuple

from bench.harness.rows import Limit, Row
from bench.harness.stats import gaps, p50, p99, us
from bench.parked import id_of, impatient, resident_mib, until_parked
from fusee import Context, Engine, Run, Stream, workflow
from fusee.base.limits import KIB, MIB
from fusee.log import batch

if TYPE_CHECKING:
    from pathlib import Path

TRIALS = 3
CHAIN_STEPS = 1_000
RUNS, ITEMS_PER_RUN = 100, 300
TOKEN = "twenty bytes of text"
LONG_ITEMS, LONG_STEPS, BURST = 100_000, 100, 10
OPENINGS, TAIL_READS, TAIL = 9, 15, 10
READERS, LARGE_ITEMS_PER_RUN = 500, 300

tokens = Stream[str]("tokens")
stamps_ns: list[int] = []
events: dict[str, asyncio.Event] = {}
"""Steps and readers meet through these, as only those of a benchmark may."""


def ratio_row(name: str, what: str, ratio: float, bound: float, *notes: str) -> Row:
    """Return the row of one ratio."""
    limits = [Limit("ratio", "", at_most=bound)]
    return Row(name, f"Streams: {what}", f"{ratio:.2f}", {"ratio": ratio}, limits, list(notes))


# ------------------------------------------------------------ latency


async def stamp() -> None:
    stamps_ns.append(time.perf_counter_ns())


async def write_in_turn(count: int) -> None:
    """Write each item when the reader has the one before it."""
    for _ in range(count):
        events["read"].clear()
        stamps_ns.append(time.perf_counter_ns())
        await tokens.write(TOKEN)
        await events["read"].wait()


@workflow
async def stamping(ctx: Context, count: int) -> None:
    for _ in range(count):
        await ctx.step(stamp)


@workflow
async def answering(ctx: Context, count: int) -> None:
    await ctx.step(write_in_turn, count)


async def latency_row(directory: Path, count: int) -> Row:
    """Compare the time from a write to its reader with a step of a chain, by turns."""
    steps_ns: list[int] = []
    items_ns: list[int] = []
    events["read"] = asyncio.Event()
    async with Engine.open(directory, workflows=[stamping, answering]) as engine:
        for trial in range(TRIALS):
            stamps_ns.clear()
            await engine.run(stamping, f"chain-{trial}", count)
            steps_ns += gaps(stamps_ns)
            run = await engine.start(answering, f"answer-{trial}", count)
            async for _ in run.read(tokens, restarts=False):
                items_ns.append(time.perf_counter_ns() - stamps_ns[-1])
                events["read"].set()
    assert len(items_ns) == TRIALS * count
    return ratio_row(
        "stream_latency",
        "time from a write to a reader in the same process, relative to a step of a chain",
        p50(items_ns) / p50(steps_ns),
        2,
        f"{us(p50(items_ns))} against {us(p50(steps_ns))}; p99 {us(p99(items_ns))}",
    )


# ------------------------------------------------------------ CPU


async def empty() -> None:
    pass


async def write_many(count: int, burst: int) -> None:
    """Write bursts of items, and suspend after each. A burst of 0 only suspends."""
    for _ in range(count // (burst or 1)):
        for _ in range(burst):
            await tokens.write(TOKEN)
        await asyncio.sleep(0)


@workflow
async def stepping(ctx: Context, count: int) -> None:
    for _ in range(count):
        await ctx.step(empty)


@workflow
async def writing(ctx: Context, count: int, burst: int) -> None:
    await ctx.step(write_many, count, burst)


async def cpu_ns(place: Path, load: Any, *arguments: int) -> int:
    """Return the CPU time of all threads for 100 runs, until the run store has them and closes."""
    with tempfile.TemporaryDirectory(dir=place) as directory:
        async with Engine.open(directory, workflows=[load]) as engine:
            began_ns = time.process_time_ns()
            await asyncio.gather(
                *(engine.run(load, id_of("run", n), *arguments) for n in range(RUNS))
            )
            await engine.count("id = 'none'")
        return time.process_time_ns() - began_ns


async def cpu_row(place: Path, count: int, trials: int) -> Row:
    """Compare what an item adds to a run with what an empty step adds."""
    loads = [(stepping, count), (stepping, 0), *((writing, count, n) for n in (1, BURST, 0))]
    times_ns = [[await cpu_ns(place, *load) for load in loads] for _ in range(trials)]
    steps, no_steps, items, bursts, no_items = (
        min(each) / (RUNS * count) for each in zip(*times_ns, strict=True)
    )
    step_ns, item_ns = steps - no_steps, items - no_items
    return ratio_row(
        "stream_cpu",
        f"CPU of an item of {len(TOKEN)} bytes with {RUNS} runs writing, relative to an empty step",
        item_ns / step_ns,
        0.5,
        f"{us(item_ns)} against {us(step_ns)}; at most {us(bursts)} in bursts of {BURST}",
    )


# ------------------------------------------------------------ a long stream


@workflow
async def talking(ctx: Context, steps: int, items: int) -> None:
    done = 0
    ctx.on_query("done")(lambda: done)
    for _ in range(steps):
        await ctx.step(write_many, items // steps, BURST)
        done += 1
    await ctx.wait_for("never")


async def offset_of(run: Run[Any], count: int) -> int:
    """Return the offset of the item with this number, which counts from 1."""
    async for item in run.read(tokens):
        if not (count := count - 1):
            return item.offset
    raise AssertionError(f"{run} lacks {count} items")


async def tail_ns(run: Run[Any], after: int) -> int:
    """Return the time that a new reader takes for the last items."""
    began_ns = time.perf_counter_ns()
    items = run.read(tokens, after=after)
    for _ in range(TAIL):
        await anext(items)
    return time.perf_counter_ns() - began_ns


async def replay_ns(run: Run[Any]) -> int:
    """Return the time until a parked run has been loaded and replayed, and answers a query."""
    began_ns = time.perf_counter_ns()
    assert await run.query("done") == LONG_STEPS
    return time.perf_counter_ns() - began_ns


async def long_rows(directory: Path, count: int, openings: int) -> list[Row]:
    """Park a run with many items, and replay and read it in engines that have only the store."""
    shapes = {"long": (LONG_STEPS, count), "none": (LONG_STEPS, 0), "short": (TAIL, 100)}
    async with impatient(directory, [talking], caches_code=False) as engine:
        runs = {name: await engine.start(talking, name, *shapes[name]) for name in shapes}
        await engine.start(talking, "warm-up", LONG_STEPS, LONG_STEPS * BURST)
        await until_parked(engine)
        after = {n: await offset_of(runs[n], shapes[n][1] - TAIL) for n in ("long", "short")}
    replays: dict[str, list[int]] = {"long": [], "none": []}
    tails: dict[str, list[int]] = {"long": [], "short": []}
    for opening in range(openings):
        async with Engine.open(directory, workflows=[talking]) as engine:
            await tail_ns(engine.get(talking, "warm-up"), 0)
            for name in list(tails) * TAIL_READS:
                tails[name].append(await tail_ns(engine.get(talking, name), after[name]))
            assert not engine.runtime.core.table.open_runs(), "a reader loads no run"
            await replay_ns(engine.get(talking, "warm-up"))
            for name in sorted(replays, reverse=opening % 2 == 1):
                replays[name].append(await replay_ns(engine.get(talking, name)))
    replay, plain = map(p50, replays.values())
    tail, short = map(p50, tails.values())
    return [
        ratio_row(
            "stream_replay",
            f"time to load and replay a run with {count:,} items, relative to one with none",
            replay / plain,
            1.5,
            f"{us(replay)} against {us(plain)}, with {LONG_STEPS} steps",
        ),
        ratio_row(
            "stream_tail",
            f"time to read the last {TAIL} of {count:,} items, relative to the last {TAIL} of 100",
            tail / short,
            2,
            f"{us(tail)} against {us(short)}",
        ),
    ]


# ------------------------------------------------------------ many readers


class Cost(NamedTuple):
    """What a process has used while its runs wrote."""

    write_ns: float
    cpu_ns: int
    peak_mib: float
    """The largest growth of its resident size."""
    kept_mib: float
    """What it has allocated and not freed when the store has caught up, if that is traced."""


async def write_large(count: int) -> None:
    """Write an item for the readers to begin with, and then time the writes of 1 KiB."""
    await tokens.write(TOKEN)
    await events["all read"].wait()
    for number in range(count):
        text = f"{number:{KIB}}"
        began_ns = time.perf_counter_ns()
        await tokens.write(text)
        stamps_ns.append(time.perf_counter_ns() - began_ns)
        await asyncio.sleep(0)


@workflow
async def broadcasting(ctx: Context, count: int) -> None:
    await ctx.step(write_large, count)
    await ctx.wait_for("end")


def traced_mib() -> float:
    """Return the traced memory, less the last batches, which the log keeps in any case."""
    snapshot = tracemalloc.take_snapshot()
    traces = snapshot.filter_traces([tracemalloc.Filter(False, batch.__file__)]).traces
    return sum(trace.size for trace in traces) / MIB


async def cost_of(directory: str, count: int, active: int, stalled: int, traces: bool) -> Cost:
    """Let 100 runs write to readers that keep up, and to others that stop after one item."""

    async def follow(reader: Any) -> None:
        for _ in range(count):
            await anext(reader)

    events["all read"] = asyncio.Event()
    async with Engine.open(directory, workflows=[broadcasting]) as engine:
        runs = [await engine.start(broadcasting, id_of("run", n), count) for n in range(RUNS)]
        if traces:
            tracemalloc.start()
        readers = [runs[n % RUNS].read(tokens, restarts=False) for n in range(active + stalled)]
        await asyncio.gather(*map(anext, readers))
        before_mib = most_mib = resident_mib()
        began_ns = time.process_time_ns()
        work = asyncio.gather(*map(follow, readers[:active]))
        events["all read"].set()
        while not work.done() or any(
            run.in_flight for run in engine.runtime.core.table.open_runs()
        ):
            await asyncio.sleep(0.02)
            most_mib = max(most_mib, resident_mib())
        await work
        await engine.count("id = 'none'")
        used_ns, write_ns = time.process_time_ns() - began_ns, p50(stamps_ns)
        assert len(stamps_ns) == RUNS * count
        stamps_ns.clear()
        return Cost(write_ns, used_ns, most_mib - before_mib, traced_mib() if traces else math.nan)


def run_cost(place: Path, count: int, active: int, stalled: int, traces: bool = False) -> Cost:
    """Run `cost_of` on a new directory. Timed processes share a core, whose speed varies."""
    cores = sorted(os.sched_getaffinity(0))
    os.sched_setaffinity(0, {cores[-1 if traces else 0]})
    with tempfile.TemporaryDirectory(dir=place) as directory:
        return asyncio.run(cost_of(directory, count, active, stalled, traces))


def readers_row(place: Path, count: int) -> Row:
    """Compare new processes without readers, with the half that reads, and with all.

    Tracing is slow, so a fourth measures what stays allocated, and none of its readers goes on.
    """
    half = READERS // 2
    shapes = (0, 0), (half, 0), (half, half), (0, READERS, True)
    with ProcessPoolExecutor(len(shapes), get_context("spawn"), max_tasks_per_child=1) as processes:
        costs = [processes.submit(run_cost, place, count, *shape) for shape in shapes]
    none, reading, both, traced = (cost.result() for cost in costs)
    figures = {
        "write": both.write_ns / none.write_ns,
        "process": both.cpu_ns / reading.cpu_ns,
        "kept_mib": traced.kept_mib,
    }
    return Row(
        "stream_readers",
        f"Streams: {READERS} readers, half of them stalled: time of a write, "
        "relative to no readers; CPU, relative to the active readers alone; retained memory",
        "{write:.2f}; {process:.2f}; {kept_mib:.1f} MiB".format_map(figures),
        figures,
        [
            Limit("write", "a write", at_most=1.5),
            Limit("process", "the process", at_most=1.25),
            Limit("kept_mib", "memory", at_most=16, unit="MiB"),
        ],
        [
            f"{RUNS * count * KIB / MIB:.0f} MiB of items; a write takes {us(both.write_ns)}; "
            f"until the store has them, memory grows by {both.peak_mib:.0f} MiB, "
            f"and by {none.peak_mib:.0f} MiB without readers"
        ],
    )


def measure(place: Path, *, quick: bool) -> list[Row]:
    """Return the five rows."""
    scale, trials, openings = (30, 1, 1) if quick else (1, TRIALS, OPENINGS)
    return [
        asyncio.run(latency_row(place / "latency", CHAIN_STEPS // scale)),
        asyncio.run(cpu_row(place, ITEMS_PER_RUN // scale, trials)),
        *asyncio.run(long_rows(place / "long", 1_000 if quick else LONG_ITEMS, openings)),
        readers_row(place, LARGE_ITEMS_PER_RUN // scale),
    ]
