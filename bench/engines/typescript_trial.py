"""One trial of `bench.engines.typescript`. It writes `result.json` in the working directory.

python -m bench.engines.typescript_trial CACHE speed ENGINE WINDOW_S SIZE
python -m bench.engines.typescript_trial CACHE memory FEW MANY

SIZE is the number of steps in a chain, and of runs in a burst.
"""

from __future__ import annotations

import asyncio
import json
import sys
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass
from functools import partial
from itertools import count, pairwise
from pathlib import Path
from time import perf_counter
from typing import Any

from bench.deployment import ROOT
from bench.engines import usage
from bench.engines.catalog import DBOS_NODE_SDK, RESTATE_NODE_SDK
from bench.engines.drivers.fusee import FuseeDriver
from bench.engines.phases import BURST_STEPS, Chain, StepsMissing
from bench.engines.servers import (
    HOST,
    ServerError,
    Servers,
    restate_settings,
    start_postgresql,
    start_restate,
)
from bench.engines.step import recording
from bench.engines.trial import run_trial, settle

PROGRAM = Path("typescript", "bench", "trial.js")
_LINE_BYTES_MAX = 2**24

Ask = Callable[..., Awaitable[Any]]
"""Calls a method of `typescript/bench/trial.js` by its name, and returns the result."""


@dataclass
class Burst:
    """Runs that started at once."""

    seconds: float
    stamps: list[float]
    """When each step function ran, in seconds."""
    steps: int
    """The sum of the runs' results."""


RunBurst = Callable[[int, int], Awaitable[Burst]]
"""Takes the number of runs, and the steps of each."""


@dataclass
class Speed:
    """What one trial of an engine measured."""

    settings: dict[str, str]
    chain: Chain
    steps_per_s: float


@dataclass
class Memory:
    """Node's memory in bytes, first with few parked runs and then with many."""

    resident: list[int]
    heap: list[int]


@asynccontextmanager
async def node(driver: str, tree: Path, **settings: object) -> AsyncGenerator[Ask, None]:
    """Run Node with one of the drivers in a tree's `typescript/bench/`."""
    pipe, given = asyncio.subprocess.PIPE, json.dumps(settings, default=str)
    process = await asyncio.create_subprocess_exec(
        "node", tree / PROGRAM, driver, given, stdin=pipe, stdout=pipe, limit=_LINE_BYTES_MAX
    )
    requests, answers = process.stdin, process.stdout
    assert requests is not None
    assert answers is not None

    async def ask(*request: object) -> Any:
        requests.write(json.dumps(request).encode() + b"\n")
        if line := await answers.readline():
            return json.loads(line)
        raise ServerError(f"Node has exited with {await process.wait()}")

    try:
        yield ask
    finally:
        requests.close()
        await process.wait()


def _hosted(servers: Servers) -> dict[str, object]:
    command = [sys.executable, "-m", "fusee.cli"]
    return {"dir": servers.directory / "data", "command": command}


async def _python(servers: Servers) -> RunBurst:
    driver, numbers = FuseeDriver(), count()
    await driver.start("local", servers)

    async def burst(runs: int, steps: int) -> Burst:
        recording.reset()
        began = perf_counter()
        counts = await asyncio.gather(*(driver.run(next(numbers), steps) for _ in range(runs)))
        return Burst(perf_counter() - began, recording.stamps, sum(counts))

    return burst


async def speed(name: str, window_s: float, size: int, servers: Servers) -> Speed:
    """Start an engine and measure it."""
    if name == "fusee-python":
        return await _measure(await _python(servers), servers, window_s, size)
    driver, settings, restate = name.partition("-")[0], dict[str, str](), None
    given = _hosted(servers)
    if driver == "dbos":
        url, settings = await start_postgresql(servers)
        given = {"sdk": servers.cache / DBOS_NODE_SDK.name, "url": url}
    elif driver == "restate":
        restate = start_restate(servers, nodes=1)
        given = {
            "sdk": servers.cache / RESTATE_NODE_SDK.name,
            "host": HOST,
            "admin": f"http://{HOST}:{restate.admin_port}",
            "ingress": f"http://{HOST}:{restate.ingress_port}",
        }
    async with node(driver, ROOT, **given) as ask:

        async def burst(runs: int, steps: int) -> Burst:
            return Burst(**await ask("burst", runs, steps))

        measured = await _measure(burst, servers, window_s, size)
    measured.settings = await restate_settings(servers, restate) if restate else settings
    return measured


async def _measure(burst: RunBurst, servers: Servers, window_s: float, size: int) -> Speed:
    await burst(1, 1)
    await settle()
    await repeat(burst, 1, size, 2 * window_s)  # Node compiles the hot code meanwhile.
    flushes = usage.disk_flushes(servers.directory)
    chains = await repeat(burst, 1, size, window_s)
    flushes = usage.disk_flushes(servers.directory) - flushes
    gaps_us = [(after - before) * 1e6 for one in chains for before, after in pairwise(one.stamps)]
    chain = Chain(gaps_us, flushes / sum(one.steps for one in chains))
    await repeat(burst, size // 5, BURST_STEPS, window_s)  # A warm-up, which opens connections.
    bursts = await repeat(burst, size, BURST_STEPS, window_s)
    return Speed({}, chain, sum(one.steps for one in bursts) / sum(one.seconds for one in bursts))


async def repeat(burst: RunBurst, runs: int, steps: int, seconds: float) -> list[Burst]:
    """Run whole bursts until they have taken so long. Each step must run exactly once."""
    bursts: list[Burst] = []
    while not bursts or sum(one.seconds for one in bursts) < seconds:
        bursts.append(last := await burst(runs, steps))
        if not last.steps == len(last.stamps) == runs * steps:
            raise StepsMissing(
                f"of {runs * steps} steps, {len(last.stamps)} ran and {last.steps} were reported"
            )
    return bursts


async def memory(sizes: list[int], servers: Servers) -> Memory:
    """Start runs that wait for a signal, and read Node's memory whenever all are parked."""
    found = Memory([], [])
    async with node("fusee", ROOT, **_hosted(servers)) as ask:
        for size in sizes:
            if (counted := await ask("fill", size)) != size:
                raise ServerError(f"the engine has {counted} runs instead of {size}")
            while (now := await ask("memory"))["loaded"]:  # noqa: ASYNC110
                await asyncio.sleep(0.5)
            found.resident.append(now["resident"])
            found.heap.append(now["heap"])
    return found


def main(cache: str, kind: str, *given: str) -> None:
    """Run the trial."""
    if kind == "memory":
        asyncio.run(run_trial(cache, partial(memory, list(map(int, given)))))
    else:
        asyncio.run(run_trial(cache, partial(speed, given[0], float(given[1]), int(given[2]))))


if __name__ == "__main__":
    main(*sys.argv[1:])
