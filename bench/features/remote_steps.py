"""Measure remote steps on loopback: `python -m bench.features --only remote_steps`.

A standalone engine on a directory serves the HTTP API, and each step worker is a `fusee work` with
one slot. Each figure is the best of three trials.
"""

from __future__ import annotations

import asyncio
import statistics
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, contextmanager
from itertools import pairwise
from typing import TYPE_CHECKING

from bench.harness.rows import Limit, Row
from cluster.local.ports import free_ports
from fusee import Context, Engine, step, workflow

if TYPE_CHECKING:
    from collections.abc import Generator
    from pathlib import Path

TRIALS = 3
CHAIN_STEPS, BUSY_STEPS = 3_000, 600
BUSY_S = 0.005
called_at_s: list[float] = []


async def local(number: int) -> int:
    return number + 1


@step(pool="bench")
def remote(number: int) -> int:
    return number + 1


@step(pool="bench")
def busy() -> None:
    until_s = time.thread_time() + BUSY_S
    while time.thread_time() < until_s:
        pass


def note_time() -> None:
    """Read the real clock in workflow code, which only a benchmark may do."""
    called_at_s.append(time.perf_counter())


@workflow
async def chain(ctx: Context, count: int, is_remote: bool) -> None:
    for number in range(count):
        note_time()
        await (ctx.step(remote, number) if is_remote else ctx.step(local, number))


@workflow
async def fan_out(ctx: Context, count: int) -> None:
    await asyncio.gather(*(ctx.step(busy) for _ in range(count)))


@contextmanager
def served(place: Path, workers: int) -> Generator[Engine]:
    """Yield an engine whose step workers have all connected."""
    address = f"127.0.0.1:{free_ports(1)[0]}"
    command = [
        sys.executable,
        "-m",
        "fusee.cli",
        "work",
        "bench.features.remote_steps",
        "--pool=bench",
    ]
    with ExitStack() as stack:
        directory = stack.enter_context(tempfile.TemporaryDirectory(dir=place))
        engine = stack.enter_context(
            Engine.open(directory, workflows=[chain, fan_out], api=address)
        )
        for _ in range(workers):
            child = subprocess.Popen([*command, f"--url={address}"], stderr=subprocess.PIPE)
            stack.enter_context(child)
            stack.callback(child.terminate)
            assert child.stderr is not None
            assert b" runs " in (line := child.stderr.readline()), line
        yield engine


def step_s(engine: Engine, workflow_id: str, count: int, *, is_remote: bool) -> float:
    """Return the median time from one step of a chain to the next."""
    called_at_s.clear()
    engine.sync.run(chain, workflow_id, count, is_remote)
    return statistics.median(later - earlier for earlier, later in pairwise(called_at_s))


def steps_per_s(engine: Engine, workflow_id: str, count: int) -> float:
    """Return the throughput of steps that each take 5 ms of CPU."""
    began_s = time.perf_counter()
    engine.sync.run(fan_out, workflow_id, count)
    return count / (time.perf_counter() - began_s)


def measure(place: Path, *, quick: bool) -> list[Row]:
    """Return the two ratios."""
    trials, scale = (range(1), 30) if quick else (range(TRIALS), 1)
    count, busy_count = CHAIN_STEPS // scale, BUSY_STEPS // scale
    with served(place, 1) as engine:
        local_s = min(step_s(engine, f"local-{n}", count, is_remote=False) for n in trials)
        remote_s = min(step_s(engine, f"remote-{n}", count, is_remote=True) for n in trials)
        one = max(steps_per_s(engine, f"busy-{n}", busy_count) for n in trials)
    with served(place, 2) as engine:
        two = max(steps_per_s(engine, f"busy-{n}", busy_count) for n in trials)
    return [
        Row(
            "remote_chain",
            "Remote steps: time of a step of a chain on loopback, relative to a local one",
            f"{remote_s / local_s:.1f}",
            {"ratio": remote_s / local_s},
            [Limit("ratio", "", at_most=6)],
            [f"{remote_s * 1e6:.0f} µs against {local_s * 1e6:.0f} µs"],
        ),
        Row(
            "remote_scaling",
            "Remote steps: throughput of two step workers relative to one, with steps of 5 ms CPU",
            f"{two / one:.2f}",
            {"ratio": two / one},
            [Limit("ratio", "", at_least=1.6)],
            [f"{two:.0f} against {one:.0f} steps a second"],
        ),
    ]
