"""How many processes a pool keeps busy, what a served step costs, and what idle fleets cost."""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AsyncExitStack, closing
from functools import partial
from pathlib import Path
from tempfile import mkdtemp

from bench.harness.deployment import REPLICAS, ROOT, BenchmarkError, Deployment
from bench.harness.rows import Limit, Row
from bench.harness.stats import p50
from bench.placement.worker import FLEET_VARIABLE, IDLE
from bench.placement.workflows import POOL, QUEUES, Span, empty_chain, fan_out
from bench.server.measures import Plan, ratio_row
from bench.server.site import Site, cpu_s, new_id, open_site, settled_cpu_s
from cluster.local.children import Child

WORKER = "bench.placement.worker"
QUEUED_STEP_S, PARALLEL_STEP_S = 0.5, 0.1
IDLE_FLEETS = 20
RUNS_IN_FLIGHT = 100

Load = Callable[[str | None, int], Awaitable[list[Span]]]
"""Runs a number of steps in a pool, or without one."""


def busy(spans: Sequence[Span]) -> float:
    """Return how many steps ran at a time, on average from the first start to the last end."""
    begins, ends = zip(*spans, strict=True)
    return (sum(ends) - sum(begins)) / (max(ends) - min(begins))


async def busy_rows(name: str, title: str, bound: float, load: Load, *steps: int) -> list[Row]:
    """Measure a load in the pool and then without it, each with its number of steps."""
    served, local = busy(await load(POOL, steps[0])), busy(await load(None, steps[1]))
    return [
        Row(name, title, f"{served:.2f}", {"busy": served}, [Limit("busy", "", at_least=bound)]),
        Row(f"{name}_local", "  the same without a pool", f"{local:.2f}", {"busy": local}),
    ]


async def warm_up(site: Site) -> None:
    """Let each worker execute runs and served steps, so that it has made its late imports."""
    runs = range(4 * len(site.workers))
    await asyncio.gather(*(site.client.run(fan_out, new_id(), POOL, 1, 0.05) for _ in runs))


async def queued(workers: int, bound: float, plan: Plan) -> list[Row]:
    """Execute a backlog of one-step runs, from a queue that admits one for each worker."""
    queue = QUEUES[workers]
    async with open_site(plan.directory, workers, program=WORKER) as site:
        client = site.client

        async def load(pool: str | None, steps: int) -> list[Span]:
            await client.queues.pause(queue)
            start = client.options(queue=queue).start
            runs = [await start(fan_out, new_id(), pool, 1, QUEUED_STEP_S) for _ in range(steps)]
            await client.queues.resume(queue)
            return [span for run in runs for span in await run.result()]

        await warm_up(site)
        title = f"busy of {workers} workers, a queue of {QUEUED_STEP_S} s steps"
        steps = workers * plan.size(40, 2), workers * plan.size(15, 1)
        return await busy_rows(f"queue_{workers}", title, bound, load, *steps)


async def one_run(plan: Plan) -> list[Row]:
    """Execute the parallel steps of one run on four workers."""
    async with open_site(plan.directory, 4, program=WORKER) as site:

        async def load(pool: str | None, steps: int) -> list[Span]:
            return await site.client.run(fan_out, new_id(), pool, steps, PARALLEL_STEP_S)

        await warm_up(site)
        title = f"busy of 4 workers, one run's steps of {PARALLEL_STEP_S} s"
        return await busy_rows("one_run", title, 3.3, load, plan.size(1000, 20), plan.size(30, 3))


async def replicas(plan: Plan) -> list[Row]:
    """Execute the parallel steps of one run on a group of three."""
    group = Deployment(
        ROOT,
        Path(mkdtemp(dir=plan.directory)),
        is_replicated=True,
        module="bench.placement.replica",
        variables={"BENCH_CONFIG": os.devnull, "FUSEE_SYNC_THREADS": "1"},
    )

    async def load(pool: str | None, steps: int) -> list[Span]:
        return group.primary().call("spans", pool, steps, PARALLEL_STEP_S)

    with closing(group):
        group.start()
        await load(POOL, 4 * len(REPLICAS))  # Warm-up.
        title = f"busy of 3 replicas, one run's steps of {PARALLEL_STEP_S} s"
        return await busy_rows("replicas", title, 2.6, load, plan.size(1000, 15), plan.size(30, 3))


async def step_cpu_us(site: Site, pool: str | None, steps: int, *, is_async: bool) -> float:
    """Return the CPU time of the server and all workers for an empty step of a chain."""

    async def total_s() -> float:
        return await settled_cpu_s(site.server.process) + sum(map(cpu_s, site.workers))

    before_s = await total_s()
    await site.client.run(empty_chain, new_id(), pool, steps, is_async)
    return (await total_s() - before_s) / steps * 1e6


async def cpu(plan: Plan) -> list[Row]:
    """Compare empty steps in the pool and on their owner, in alternating rounds."""
    steps, rows = plan.size(500, 20), list[Row]()
    async with open_site(plan.directory, 4, program=WORKER) as site:
        await warm_up(site)
        for name, title, is_async, bound in (
            ("cpu", "CPU of an empty served step / a local one", False, {"at_most": 2.5}),
            ("cpu_async", "  the same with an async function", True, {"at_most": 2.5}),
        ):
            cost = partial(step_cpu_us, site, steps=steps, is_async=is_async)
            pairs = [(await cost(POOL), await cost(None)) for _ in range(plan.size(5, 1))]
            served_us, local_us = map(p50, zip(*pairs, strict=True))
            note = f"{served_us:,.0f} µs against {local_us:,.0f} µs"
            sides = {"served_us": served_us, "local_us": local_us}
            rows.append(ratio_row(name, title, [a / b for a, b in pairs], note, sides, **bound))
    return rows


async def runs_per_s(site: Site, runs: int) -> float:
    """Return the rate of runs of one empty step that a client starts and awaits."""
    numbers = iter(range(runs))

    async def one_after_another() -> None:
        for _ in numbers:
            await site.client.run(empty_chain, new_id(), None, 1, True)

    began_s = time.monotonic()
    await asyncio.gather(*(one_after_another() for _ in range(RUNS_IN_FLIGHT)))
    return runs / (time.monotonic() - began_s)


async def fleet_rate(plan: Plan, fleet: str, idle: int) -> float:
    """Return the rate of one worker on a new server, beside a number of idle fleets."""
    async with AsyncExitStack() as stack:
        opening = open_site(plan.directory, 1, program=WORKER, variables={FLEET_VARIABLE: fleet})
        site = await stack.enter_async_context(opening)
        if idle:
            log = site.server.process.log.with_name("idle.log")
            process = Child(WORKER, site.server.url, IDLE, str(idle), log=log)
            await (await stack.enter_async_context(process)).start()
        if len((await site.server.balanced(1 + idle)).fleets) < idle + bool(fleet):
            raise BenchmarkError("the server does not report all fleets")
        await runs_per_s(site, plan.size(300, 10))  # Warm-up.
        return await runs_per_s(site, plan.size(3000, 100))


async def fleets(plan: Plan) -> list[Row]:
    """Compare a busy fleet beside idle ones, that fleet alone, and a server without fleets."""
    sides = ("busy", IDLE_FLEETS), ("busy", 0), ("", 0)
    rounds = [[await fleet_rate(plan, *side) for side in sides] for _ in range(plan.size(5, 1))]
    beside, alone, plain = map(p50, zip(*rounds, strict=True))
    return [
        ratio_row(
            "fleets",
            f"rate of a fleet beside {IDLE_FLEETS} idle ones / alone",
            [one[0] / one[1] for one in rounds],
            f"{beside:,.0f} against {alone:,.0f} runs a second",
            {"beside_per_s": beside, "alone_per_s": alone},
            at_least=0.9,
        ),
        ratio_row(
            "fleets_alone",
            "rate of that fleet alone / without fleets",
            [one[1] / one[2] for one in rounds],
            f"{alone:,.0f} against {plain:,.0f} runs a second",
            {"alone_per_s": alone, "plain_per_s": plain},
        ),
    ]


MEASURES: dict[str, Callable[[Plan], Awaitable[list[Row]]]] = {
    "queue_4": partial(queued, 4, 3.6),
    "one_run": one_run,
    "replicas": replicas,
    "queue_16": partial(queued, 16, 14),
    "cpu": cpu,
    "fleets": fleets,
}
