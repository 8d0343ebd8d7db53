"""A `bench.harness.worker` that runs checkouts: three steps that each take and return the order."""

from __future__ import annotations

import asyncio
import gc
import os
import random
import time
from collections import Counter
from collections.abc import Awaitable, Callable
from pathlib import Path
from uuid import uuid4

from bench.engines.phases import arrivals
from bench.harness import worker
from bench.harness.deployment import BenchmarkError
from bench.harness.loads import peak_mib
from bench.harness.payloads import Order, State, order
from bench.harness.stats import p50, p99
from bench.tails.open_loop import offer
from fusee import Context, Query, step, workflow

STEPS = 3
ORDER = order()
POLL_S = 0.05
FILLING_ORDER = ORDER.model_copy(update={"note": "n" * 200_000})
FILLING_WAVES_MAX = 2000

Figures = dict[str, float]

calls = Counter[str]()
"""How often this process has begun the functions below."""
ping = Query[None, bool]("ping")


async def advance(value: Order, state: State) -> Order:
    calls["advance"] += 1
    await asyncio.sleep(0)
    return value.model_copy(update={"state": state})


@workflow
async def checkout(ctx: Context, value: Order) -> State:
    for state in (State.PAID, State.NEW, State.PAID):
        value = await ctx.step(advance, value, state)
    return value.state


@step(read_only=True)
async def look_up(value: Order) -> Order:
    return value


@workflow
async def long_run(ctx: Context, value: Order, steps: int) -> None:
    calls["long_run"] += 1
    ctx.on_query(ping)(lambda: True)
    for _ in range(steps):
        value = await ctx.step(look_up, value)


def segments_in(directory: str) -> list[tuple[str, tuple[int, int]]]:
    """Return the name, the inode and the size of each finished segment, oldest first."""
    paths = sorted(Path(directory).rglob("segment-*[0-9]"))
    try:
        found = [(path.name, path.stat()) for path in paths]
    except FileNotFoundError:  # The engine has just renamed one.
        return []
    return [(name, (status.st_ino, status.st_size)) for name, status in found]


class TailWorker(worker.Worker):
    """The loads. One returns None unless each step ran once, in this process."""

    more_workflows = (checkout, long_run)
    _id_prefixes: tuple[str, ...] = ("",)

    async def _checkout(self, value: Order = ORDER) -> None:
        key = uuid4()
        workflow_id = f"{random.choice(self._id_prefixes)}{key}"
        await self._engine.run(checkout, workflow_id, value.model_copy(update={"id": key}))

    async def _wait_for_store(self) -> None:
        await self._engine.count("id = 'none'")  # The run store must catch up to answer.

    async def warm_up(self) -> None:
        """Execute and store a few runs."""
        await asyncio.gather(*(self._checkout() for _ in range(10)))
        await self._wait_for_store()

    async def place_ids_among(self, stored_ids: list[str]) -> None:
        """Begin each new ID with one of these, so that it falls on a random page of the index."""
        self._id_prefixes = tuple(stored_ids)

    async def fill_until_recycling(self, directory: str) -> None:
        """Run large orders until the two newest segments are files that held earlier segments."""
        first_names: dict[tuple[int, int], str] = {}
        for _ in range(FILLING_WAVES_MAX):
            await asyncio.gather(*(self._checkout(FILLING_ORDER) for _ in range(4)))
            segments = segments_in(directory)
            is_reused = [first_names.setdefault(file, name) != name for name, file in segments]
            if is_reused[-2:] == [True, True]:
                return await self._wait_for_store()
        raise BenchmarkError("the log does not reuse its files")

    async def closed_loop(self, at_once: int, seconds: float, note_bytes: int) -> Figures | None:
        """Keep some runs open all the time. With `note_bytes`, the order has a random text."""
        note = os.urandom(note_bytes // 2).hex() or ORDER.note
        value, took_s = ORDER.model_copy(update={"note": note}), list[float]()

        async def repeat() -> None:
            while (started_s := time.monotonic()) < began_s + seconds:
                await self._checkout(value)
                took_s.append(time.monotonic() - started_s)

        calls.clear()
        began_s = time.monotonic()
        await asyncio.gather(*(repeat() for _ in range(at_once)))
        ended_s = time.monotonic()
        await self._wait_for_store()
        figures = {
            "runs_per_s": len(took_s) / (ended_s - began_s),
            "stored_per_s": len(took_s) / (time.monotonic() - began_s),
            "lag_s": time.monotonic() - ended_s,
            "slowest": max(took_s) * 1000,
            "peak_mib": peak_mib(),
        }
        return figures if calls["advance"] == STEPS * len(took_s) else None

    async def open_loop(self, rate: float, seconds: float, seed: int) -> Figures | None:
        """Start runs at random times, and return their latencies in ms."""
        calls.clear()
        collections, cpu_s = gc.get_stats()[2]["collections"], time.process_time()
        timings = await offer(self._checkout, arrivals(rate, seconds, seed))
        figures = {
            "p50": p50(timings.took_ms),
            "p99": p99(timings.took_ms),
            "block": timings.block_ms,
            "runs": len(timings.took_ms),
            "cores": (time.process_time() - cpu_s) / seconds,
            "full_collections": gc.get_stats()[2]["collections"] - collections,
        }
        return figures if calls["advance"] == STEPS * len(timings.took_ms) else None

    async def during_replay(self, rate: float, seconds: float, seed: int, steps: int) -> Figures:
        """Offer a load without and with queries that each replay a long, finished run."""
        run = await self._engine.start(long_run, "long", ORDER, steps)
        await run.result()
        await self._wait_for_store()

        async def replay() -> float:
            began_s, replays = time.monotonic(), calls["long_run"]
            await run.query(ping)
            if calls["long_run"] == replays:
                raise BenchmarkError("the query did not replay the run")
            return began_s

        return await self._during(replay, rate, seconds, seed)

    async def during_export(self, rate: float, seconds: float, seed: int) -> Figures:
        """Offer a load without and with a backup's exports of the run store."""
        # This is not public, but only the working tree is asked for an export.
        from fusee.api.requests import BackupRequest

        call = self._engine.runtime.client.call

        async def wait_for_base(since_us: int) -> float:
            began_s, has_begun = time.monotonic(), False
            while (report := await call(BackupRequest(base_since_us=since_us))).base_us < since_us:
                if report.error or not report.url:
                    raise BenchmarkError(report.error or "the engine has no backup")
                if not has_begun:
                    began_s, has_begun = time.monotonic(), report.base_percent is not None
                await asyncio.sleep(POLL_S)
            return began_s

        async def export() -> float:
            return await wait_for_base((await call(BackupRequest())).now_us)

        await wait_for_base(1)  # A new backup begins with an export of its own.
        return await self._during(export, rate, seconds, seed)

    async def _during(
        self, job: Callable[[], Awaitable[float]], rate: float, seconds: float, seed: int
    ) -> Figures:
        """Compare runs without a job and during it. The job returns the time at which it began."""
        os.sync()
        without = await offer(self._checkout, arrivals(rate, seconds / 2, seed))
        load = asyncio.create_task(offer(self._checkout, arrivals(rate, seconds, seed)))
        spans: list[tuple[float, float]] = []
        while not load.done():
            spans.append((await job(), time.monotonic()))
            await asyncio.wait([load], timeout=seconds / 50)
        if not (took_ms := load.result().during(spans)):
            raise BenchmarkError("no run started during the background work")
        return {
            "p50": p50(took_ms),
            "p99": p99(took_ms),
            "block": load.result().block_ms,
            "runs": len(took_ms),
            "p50_without": p50(without.took_ms),
            "job_s": spans[0][1] - spans[0][0],
        }


if __name__ == "__main__":
    worker.main(TailWorker)
