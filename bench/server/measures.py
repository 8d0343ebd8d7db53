"""The measurements of server mode. Each compares two sides in alternating rounds of one run."""

from __future__ import annotations

import asyncio
import signal
import time
from contextlib import AsyncExitStack
from dataclasses import dataclass
from pathlib import Path
from tempfile import mkdtemp

from bench.harness.rows import Limit, Row, no_worse
from bench.harness.stats import gaps, p50, p99, spread, us
from bench.server.site import (
    Site,
    cpu_s,
    new_id,
    new_ids_in,
    open_site,
    resident_mib,
    settled_cpu_s,
)
from bench.server.transport import Transports, round_trips_ns
from bench.server.workflows import WORKFLOWS, chain, computation, go, paced, waiter
from cluster.local.failover import measure as measure_failovers
from fusee import Engine
from fusee.base.limits import SHARD_COUNT

STEP_BYTES = 200
"""About what one step adds to a packet."""
STEPS_PER_PACKET = 64
"""The steps in a packet under load, as the comparison of transports assumes them."""
SERVER_MIB_MAX = 512
GROWTH_MIB_MAX = 32


@dataclass(frozen=True)
class Plan:
    """Where to measure, and how much."""

    directory: Path
    is_quick: bool

    def size(self, full: int, quick: int) -> int:
        return quick if self.is_quick else full


def ratio_row(
    name: str,
    measure: str,
    ratios: list[float],
    note: str,
    sides: dict[str, float] | None = None,
    **bound: float,
) -> Row:
    """Return the row of a ratio. `sides` holds the absolute figures, which the manual shows."""
    limits = [Limit("ratio", "", bound.get("at_most"), bound.get("at_least"))] if bound else []
    return Row(
        name, measure, spread(ratios), {"ratio": p50(ratios), **(sides or {})}, limits, [note]
    )


def quotients(over: list[float], under: list[float]) -> list[float]:
    return [one / other for one, other in zip(over, under, strict=True)]


async def chain_p50_ns(engine: Engine, steps: int) -> float:
    return p50(gaps(await engine.run(chain, new_id(), steps)))


async def measure_chain(plan: Plan) -> list[Row]:
    """Time a dependent step in a worker and in a standalone engine, and what a ring would save."""
    steps = plan.size(1000, 20)
    local: list[float] = []
    remote: list[float] = []
    saved: list[float] = []
    async with (
        open_site(plan.directory, 0) as site,
        Engine.open(site.server.url, workflows=WORKFLOWS) as worker,
        Engine.open(mkdtemp(dir=plan.directory), workflows=WORKFLOWS) as standalone,
    ):
        await site.server.balanced(1)
        with Transports() as transports:
            for _ in range(plan.size(7, 1)):
                local.append(await chain_p50_ns(standalone, steps))
                remote.append(await chain_p50_ns(worker, steps))
                saved.append(await ring_saves_ns(transports, STEP_BYTES, steps))
    return [
        ratio_row(
            "chain",
            "chain p50 over a Unix socket / standalone",
            quotients(remote, local),
            f"{us(p50(remote))} against {us(p50(local))}; aim 1.6",
            {"worker_us": p50(remote) / 1000, "standalone_us": p50(local) / 1000},
            at_most=2.2,
        ),
        ratio_row(
            "ring_chain",
            "share of a chain's step that a ring would save",
            quotients(saved, remote),
            f"a round trip is {us(p50(saved))} shorter; a ring is worth having from 0.10",
        ),
    ]


async def ring_saves_ns(transports: Transports, size_bytes: int, count: int) -> float:
    by_socket = await round_trips_ns(transports.socket, size_bytes, count)
    return p50(by_socket) - p50(await round_trips_ns(transports.ring, size_bytes, count))


async def computed_per_s(site: Site, steps: int) -> float:
    ids = new_ids_in(range(SHARD_COUNT))
    began_s = time.perf_counter()
    await asyncio.gather(*(site.client.run(computation, one, steps) for one in ids))
    return len(ids) * steps / (time.perf_counter() - began_s)


async def measure_scaling(plan: Plan) -> list[Row]:
    """Run one chain of 1 ms steps in each shard, with one worker and with two."""
    steps = plan.size(30, 2)
    one: list[float] = []
    two: list[float] = []
    async with open_site(plan.directory, 1) as small, open_site(plan.directory, 2) as large:
        for _ in range(plan.size(3, 1)):
            for site, rates in ((small, one), (large, two)):
                rates.append(await computed_per_s(site, steps))
                await settled_cpu_s(site.server.process)
    measure = "throughput with steps of 1 ms: two workers / one"
    note = f"{p50(two):,.0f} steps/s against {p50(one):,.0f} steps/s; aim 1.9"
    sides = {"one_per_s": p50(one), "two_per_s": p50(two)}
    return [ratio_row("scaling", measure, quotients(two, one), note, sides, at_least=1.6)]


async def cpu_ns_per_step(site: Site, runs: int, steps: int) -> tuple[float, float]:
    """Run many chains at once. Return the server's and the worker's CPU time for one step."""
    server, (worker,) = site.server.process, site.workers
    server_s, worker_s = await settled_cpu_s(server), cpu_s(worker)
    await asyncio.gather(*(site.client.run(chain, new_id(), steps) for _ in range(runs)))
    server_s, worker_s = await settled_cpu_s(server) - server_s, cpu_s(worker) - worker_s
    return 1e9 * server_s / (runs * steps), 1e9 * worker_s / (runs * steps)


async def measure_server_cpu(plan: Plan) -> list[Row]:
    """Compare the CPU of a server and of its one worker under a full load of empty steps."""
    rows: list[Row] = []
    shapes = ((plan.size(200, 10), 100, [no_worse("ratio", 0.55)]), (plan.size(1000, 20), 10, []))
    worker_ns: list[float] = []
    async with open_site(plan.directory, 1) as site:
        for runs, steps, limits in shapes:
            rounds = [await cpu_ns_per_step(site, runs, steps) for _ in range(plan.size(3, 1))]
            of_server, of_worker = (list(side) for side in zip(*rounds, strict=True))
            worker_ns.append(p50(of_worker))
            shares = quotients(of_server, of_worker)
            note = (
                f"{us(p50(of_server))} against {us(p50(of_worker))}: one core of a server carries"
                f" {1 / p50(shares):.1f} such workers, or"
                f" {(1e6 + p50(of_worker)) / p50(of_server):.0f} with steps of 1 ms"
            ) + ("; aim 0.15" if limits else "; starts and results weigh more in short runs")
            measure = f"server CPU / worker CPU, runs of {steps} empty steps"
            sides = {"server_us": p50(of_server) / 1000, "worker_us": p50(of_worker) / 1000}
            rows.append(ratio_row(f"server_cpu_{steps}", measure, shares, note, sides))
            rows[-1].limits += limits
    with Transports() as transports:
        size_bytes, count = STEPS_PER_PACKET * STEP_BYTES, plan.size(1000, 20)
        saved = [await ring_saves_ns(transports, size_bytes, count) for _ in range(5)]
    shares = [one / (STEPS_PER_PACKET * worker_ns[0]) for one in saved]
    measure = "share of a loaded worker's time that a ring would save"
    note = f"{us(p50(saved))} for a packet of {STEPS_PER_PACKET} steps"
    return [*rows, ratio_row("ring_throughput", measure, shares, note)]


async def measure_kill(plan: Plan) -> list[Row]:
    """Time SIGKILL until one of the worker's runs executes a step, and a group's failover."""
    rounds = plan.size(7, 1)
    took_ms: list[float] = []
    async with open_site(plan.directory, 2) as site:
        for number in range(rounds):
            victim = site.workers[number % 2]
            ids = new_ids_in(await site.shards_of(number % 2))
            runs = await asyncio.gather(*(site.client.start(waiter, one) for one in ids))
            await settled_cpu_s(site.server.process)
            killed_ns = time.monotonic_ns()
            victim.send(signal.SIGKILL)
            await runs[0].signal(go, True)
            took_ms.append((await runs[0].result() - killed_ns) / 1e6)
            await asyncio.gather(*(run.signal(go, True) for run in runs[1:]))
            await victim.ended()
            await victim.start()
    failovers_ms = await measure_failovers(Path(mkdtemp(dir=plan.directory)), "kill", rounds, 0.3)
    ratios = [one / p50(failovers_ms) for one in took_ms]
    measure = "kill -9 of a worker until its runs move / failover"
    note = f"{p50(took_ms):.1f} ms against {p50(failovers_ms):.1f} ms; aim 1"
    return [ratio_row("kill", measure, ratios, note, {"moved_ms": p50(took_ms)}, at_most=3)]


async def others_p99_ns(site: Site, window_s: float, *, pauses: bool) -> float:
    """Keep two runs busy on each worker. Return the p99 of the waits on all but the first."""
    ids = [new_ids_in((await site.shards_of(index))[:2]) for index in range(len(site.workers))]
    until_ns = time.monotonic_ns() + int(window_s * 1e9)
    runs = [await site.client.start(paced, one, until_ns) for own in ids for one in own]
    if pauses:
        site.workers[0].send(signal.SIGSTOP)
    waits = await asyncio.gather(*(run.result() for run in runs))
    site.workers[0].send(signal.SIGCONT)
    return p99([wait for of_run in waits[2:] for wait in of_run])


async def measure_pause(plan: Plan) -> list[Row]:
    """Pause one of three workers. The window includes the lapse of its lease and the takeover."""
    normal: list[float] = []
    paused: list[float] = []
    async with open_site(plan.directory, 3, lease_s=1.0) as site:
        for _ in range(plan.size(3, 1)):
            normal.append(await others_p99_ns(site, 2.0, pauses=False))
            paused.append(await others_p99_ns(site, 2.0, pauses=True))
    measure = "step p99 beside a stopped worker / normal"
    note = f"{us(p50(paused))} against {us(p50(normal))}; aim 1.2"
    sides = {"paused_us": p50(paused) / 1000, "normal_us": p50(normal) / 1000}
    return [ratio_row("pause", measure, quotients(paused, normal), note, sides, at_most=2)]


async def measure_many(plan: Plan) -> list[Row]:
    """Run waves of work through many workers and clients, and watch the server's memory."""
    processes, each, count = plan.size(4, 2), plan.size(16, 2), plan.size(500, 10)
    waves, runs_each = plan.size(6, 2), 2
    after_mib: list[float] = []
    async with (
        open_site(plan.directory, processes, engines_each=each) as site,
        AsyncExitStack() as stack,
    ):
        clients = [
            await stack.enter_async_context(Engine.open(site.server.url, blocked_after=None))
            for _ in range(count)
        ]
        for _ in range(waves):
            await asyncio.gather(*(one.run(chain, new_id(), 5) for one in clients * runs_each))
            after_mib.append(resident_mib(site.server.process))
        completed = (await site.client.count("status = 'completed'")).total
    started = waves * count * runs_each
    figures = {
        "unfinished": float(started - completed),
        "server_mib": max(after_mib),
        "growth_mib": after_mib[-1] - after_mib[waves // 2 - 1],
    }
    limits = [
        Limit("unfinished", "unfinished runs", at_most=0),
        Limit("server_mib", "the server's memory", at_most=SERVER_MIB_MAX, unit="MiB"),
        Limit("growth_mib", "its growth in the second half", at_most=GROWTH_MIB_MAX, unit="MiB"),
    ]
    notes = [
        f"the workers share {processes} processes, and the clients one",
        f"the server's memory after each wave: {', '.join(f'{one:.0f}' for one in after_mib)} MiB",
    ]
    measure = f"{processes * each} workers and {count} clients"
    return [Row("many", measure, f"{completed:,} of {started:,} runs", figures, limits, notes)]


MEASURES = {
    "chain": measure_chain,
    "scaling": measure_scaling,
    "server_cpu": measure_server_cpu,
    "kill": measure_kill,
    "pause": measure_pause,
    "many": measure_many,
}
