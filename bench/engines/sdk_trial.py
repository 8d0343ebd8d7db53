"""One trial of `bench.engines.sdk`. It writes `result.json` in the working directory.

python -m bench.engines.sdk_trial CACHE speed DRIVER WINDOW_S SIZE [COMMAND ...]
python -m bench.engines.sdk_trial CACHE memory FEW MANY COMMAND ...

SIZE is the number of steps in a chain, and of runs in a burst. COMMAND starts the driver's program;
without one, the trial measures Fusee in Python. The program's last argument is a JSON object from
`_start_engine`. It answers each line of its input with a line of JSON, and exits after the last:

["burst", RUNS, STEPS]  runs so many chains at once, and gives the fields of `Burst`
["orders", RUNS, STEPS, LINES]
                        does the same with steps that take and return an order of so many lines
["fill", TOTAL]         starts waiting runs until there are so many, and gives the engine's count
["memory"]              collects garbage, and gives the bytes `resident` and `heap`, and the number
                        of runs that are still `loaded`

Only the drivers of Fusee and Restate need `orders`, and only Fusee's needs the last two.
"""

from __future__ import annotations

import asyncio
import json
import sys
from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from functools import partial
from itertools import count, pairwise
from time import perf_counter
from typing import Any, NamedTuple

from bench.engines import usage
from bench.engines.drivers.fusee import FuseeDriver
from bench.engines.phases import BURST_STEPS, Chain, StepsMissing
from bench.engines.servers import (
    HOST,
    RestateNode,
    ServerError,
    Servers,
    isolate,
    restate_settings,
    start_postgresql,
    start_restate,
    start_temporal,
)
from bench.engines.step import recording
from bench.engines.trial import run_trial, settle
from bench.harness.payloads import ORDER_LINES

_LINE_BYTES_MAX = 2**24
WARM_BURST_WINDOWS, WARM_CHAIN_WINDOWS, BURST_WINDOWS = 15, 2, 2
"""The lengths of the phases, for every language. The JVM's compiler needs the long warm-up."""
ORDERS_KB = (1, 10)

Ask = Callable[..., Awaitable[Any]]
"""Calls a method of a driver's program by its name, and returns the result."""


class Program(NamedTuple):
    """A driver's running program."""

    pid: int
    ask: Ask


@dataclass
class Burst:
    """Runs that started at once."""

    seconds: float
    stamps: list[float]
    """When each step function ran, in seconds."""
    steps: int
    """The sum of the runs' results."""
    cpu_us: list[float] = field(default_factory=list[float])
    """For an SDK of Fusee, the CPU time of the program and that of its host."""


RunBurst = Callable[[int, int], Awaitable[Burst]]
"""Takes the number of runs, and the steps of each."""


@dataclass
class Speed:
    """What one trial of an engine measured."""

    settings: dict[str, str]
    chain: Chain
    steps_per_s: float
    cpu_us: dict[str, list[float]] = field(default_factory=dict[str, list[float]])
    """`Burst.cpu_us` for one step, of a `chain` and of a `burst`."""
    order_steps_per_s: dict[int, float] = field(default_factory=dict[int, float])
    """By the KB of the order."""


@dataclass
class Memory:
    """A program's bytes and threads, first with few parked runs and then with many."""

    resident: list[int]
    heap: list[int]
    threads: list[int]


@asynccontextmanager
async def running(program: Sequence[str], **settings: object) -> AsyncGenerator[Program]:
    """Run a driver's program."""
    pipe, given = asyncio.subprocess.PIPE, json.dumps(settings, default=str)
    process = await asyncio.create_subprocess_exec(
        *program, given, stdin=pipe, stdout=pipe, limit=_LINE_BYTES_MAX
    )
    requests, answers = process.stdin, process.stdout
    assert requests is not None
    assert answers is not None

    async def ask(*request: object) -> Any:
        requests.write(json.dumps(request).encode() + b"\n")
        if line := await answers.readline():
            return json.loads(line)
        raise ServerError(f"the driver has exited with {await process.wait()}")

    try:
        yield Program(process.pid, ask)
    finally:
        requests.close()
        await process.wait()


def on_restate(servers: Servers, node: RestateNode) -> dict[str, object]:
    """Return the settings of a program that serves a node of Restate."""
    return {
        "cache": servers.cache,
        "host": HOST,
        "admin": f"http://{HOST}:{node.admin_port}",
        "ingress": f"http://{HOST}:{node.ingress_port}",
    }


def hosted(servers: Servers) -> dict[str, object]:
    """Return the settings of a program that opens Fusee."""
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


@asynccontextmanager
async def _start_engine(
    driver: str, servers: Servers, reported: dict[str, str]
) -> AsyncGenerator[dict[str, object]]:
    """Start an engine's server, and yield its program's settings. Add its own to `reported`."""
    match driver:
        case "dbos":
            url, settings = await start_postgresql(servers)
            yield {"cache": servers.cache, "url": url}
        case "restate":
            node = start_restate(servers, nodes=1)
            yield on_restate(servers, node)
            settings = await restate_settings(servers, node)
        case "temporal":
            isolate()
            address, settings = await start_temporal(servers, is_tuned=True)
            yield {"address": address}
        case _:
            settings = {}
            yield hosted(servers)
    reported.update(settings)


async def _burst(program: Program, pids: list[int], runs: int, steps: int) -> Burst:
    before_us = {pid: usage.process_cpu_us(pid) for pid in pids}
    answer = await program.ask("burst", runs, steps)
    return Burst(**answer, cpu_us=[usage.process_cpu_us(pid) - before_us[pid] for pid in pids])


async def _orders(program: Program, kb: int, runs: int, steps: int) -> Burst:
    return Burst(**await program.ask("orders", runs, steps, kb * ORDER_LINES))


def runs_with(kb: int, runs: int) -> int:
    """Return the number of runs in a burst, which is smaller for a large order."""
    return max(1, runs // max(1, kb))


async def speed(
    driver: str, window_s: float, size: int, command: Sequence[str], servers: Servers
) -> Speed:
    """Start an engine and measure it."""
    if not command:
        return await _measure({0: await _python(servers)}, servers, window_s, size)
    settings: dict[str, str] = {}
    async with (
        _start_engine(driver, servers, settings) as given,
        running(command, **given) as program,
    ):
        await program.ask("burst", 1, 1)  # After this, the host exists.
        pids = [program.pid, usage.only_child(program.pid)] if driver == "fusee" else []
        loads: dict[int, RunBurst] = {0: partial(_burst, program, pids)}
        if driver in ("fusee", "restate"):
            loads |= {kb: partial(_orders, program, kb) for kb in ORDERS_KB}
        measured = await _measure(loads, servers, window_s, size)
    measured.settings = settings
    return measured


async def _measure(
    loads: dict[int, RunBurst], servers: Servers, window_s: float, size: int
) -> Speed:
    """Measure the loads, whose keys are the KB of their values."""
    burst = loads[0]
    # A JIT compiler counts calls, and bursts make the most calls in a given time. These also open
    # all connections.
    for kb, load in reversed(loads.items()):
        warm_up_s = WARM_BURST_WINDOWS * window_s / len(loads)
        await repeat(load, runs_with(kb, size), BURST_STEPS, warm_up_s)
    await settle()
    await repeat(burst, 1, size, WARM_CHAIN_WINDOWS * window_s)
    flushes = usage.disk_flushes(servers.directory)
    chains = await repeat(burst, 1, size, window_s)
    flushes = usage.disk_flushes(servers.directory) - flushes
    gaps_us = [(after - before) * 1e6 for one in chains for before, after in pairwise(one.stamps)]
    chain = Chain(gaps_us, flushes / sum(one.steps for one in chains))
    bursts = {
        kb: await repeat(load, runs_with(kb, size), BURST_STEPS, BURST_WINDOWS * window_s)
        for kb, load in loads.items()
    }
    rates = {
        kb: sum(one.steps for one in found) / sum(one.seconds for one in found)
        for kb, found in bursts.items()
    }
    cpu_us = {"chain": _step_cpu_us(chains), "burst": _step_cpu_us(bursts[0])}
    return Speed({}, chain, rates.pop(0), cpu_us, rates)


def _step_cpu_us(bursts: list[Burst]) -> list[float]:
    steps = sum(one.steps for one in bursts)
    return [sum(spent) / steps for spent in zip(*(one.cpu_us for one in bursts), strict=True)]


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


async def memory(sizes: list[int], command: Sequence[str], servers: Servers) -> Memory:
    """Start runs that wait for a signal, and read the program's memory whenever all are parked."""
    found = Memory([], [], [])
    async with running(command, **hosted(servers)) as (pid, ask):
        for size in sizes:
            if (counted := await ask("fill", size)) != size:
                raise ServerError(f"the engine has {counted} runs instead of {size}")
            while (now := await ask("memory"))["loaded"] > 0:  # noqa: ASYNC110
                await asyncio.sleep(0.5)
            found.resident.append(now["resident"])
            found.heap.append(now["heap"])
            found.threads.append(usage.threads(pid))
    return found


def main(cache: str, kind: str, *given: str) -> None:
    """Run the trial."""
    if kind == "memory":
        asyncio.run(run_trial(cache, partial(memory, list(map(int, given[:2])), given[2:])))
    else:
        driver, window_s, size, *command = given
        trial = partial(speed, driver, float(window_s), int(size), command)
        asyncio.run(run_trial(cache, trial))


if __name__ == "__main__":
    main(*sys.argv[1:])
