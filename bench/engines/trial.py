"""One trial: start an engine in the working directory, run the phases, and write `result.json`.

python -m bench.engines.trial NAME CACHE WINDOW_S SEED
"""

from __future__ import annotations

import asyncio
import importlib
import json
import os
import resource
import sys
import traceback
from collections.abc import Awaitable, Callable
from contextlib import closing
from dataclasses import asdict, dataclass
from functools import partial
from pathlib import Path
from time import perf_counter
from typing import Any, Literal, NoReturn

from bench.engines import usage
from bench.engines.drivers import Driver
from bench.engines.phases import Chain, Phases, Throughput
from bench.engines.servers import Servers

Workload = Literal["empty", "order"]

RESULT_FILE = "result.json"
SETTLE_CHECK_S, SETTLE_CHECKS_MAX, SETTLED_CPU_SHARE = 0.3, 10, 0.15


@dataclass
class Samples:
    """Everything that one trial measured."""

    settings: dict[str, str]
    chains: dict[Workload, Chain]
    throughputs: dict[Workload, Throughput]
    latencies_us: dict[int, list[float]]
    """Of empty steps, by offered runs a second, for each load that the engine sustained."""
    measuring_s: float
    """The time spent in the phases, without starting the engine."""


async def settle() -> None:
    """Wait a few seconds at most for the servers' start-up work to end.

    Temporal answers calls while its system workers still start, which would slow the chain.
    """
    for _ in range(SETTLE_CHECKS_MAX):
        before = usage.cpu_s()
        await asyncio.sleep(SETTLE_CHECK_S)
        if usage.cpu_s() - before < SETTLED_CPU_SHARE * SETTLE_CHECK_S:
            return


async def measure(name: str, window_s: float, seed: int, servers: Servers) -> Samples:
    """Start the engine and measure it. Each chain and each throughput lasts two windows."""
    module, _, variant = name.partition("-")
    driver: Driver = importlib.import_module(f"bench.engines.drivers.{module}").DRIVER()
    settings = await driver.start(variant, servers)
    await settle()
    workloads: dict[Workload, Phases] = {
        "empty": Phases(driver.run, servers.directory),
        "order": Phases(driver.run_order, servers.directory),
    }
    began = perf_counter()
    chains: dict[Workload, Chain] = {}
    for workload, phases in workloads.items():
        await phases.chain(window_s / 2)  # Warm-up.
        chains[workload] = await phases.chain(2 * window_s)
    await driver.scale_up()
    throughputs: dict[Workload, Throughput] = {
        workload: await phases.throughput(2 * window_s) for workload, phases in workloads.items()
    }
    latencies_us = await workloads["empty"].rising_load(window_s, seed)
    return Samples(settings, chains, throughputs, latencies_us, perf_counter() - began)


async def run_trial(cache: str, phases: Callable[[Servers], Awaitable[Any]]) -> NoReturn:
    """Save the dataclass that `phases` returns, and exit at once, without draining any backlog."""
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    try:
        with closing(Servers(Path.cwd(), Path(cache))) as servers:
            samples = await phases(servers)
            (servers.directory / RESULT_FILE).write_text(json.dumps(asdict(samples)))
    except Exception:
        traceback.print_exc()
        sys.stderr.flush()
        os._exit(1)
    os._exit(0)


def main(name: str, cache: str, window_s: str, seed: str) -> None:
    """Run the trial."""
    phases = partial(measure, name, float(window_s), int(seed))
    asyncio.run(run_trial(cache, phases))


if __name__ == "__main__":
    main(*sys.argv[1:])
