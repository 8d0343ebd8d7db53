"""A process that repeats one load, and reports the CPU time of each repetition.

    python -m bench.harness.loads DIRECTORY LOAD

LOAD is a `Load` as JSON. The process prepares and warms up, prints the directory from which it
imported Fusee, and waits for a line of input. Then it prints a `Sample` after each repetition,
until it is killed or its output is closed.

Loads use only Fusee's public API and the `fusee` command, so the same file drives every commit.
"""

from __future__ import annotations

import asyncio
import dataclasses
import gc
import json
import os
import resource
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import AsyncIterator, Callable
from contextlib import aclosing
from functools import cache
from itertools import count
from pathlib import Path
from typing import Any

import msgspec

import fusee
from bench.harness import payloads
from bench.harness.deployment import FUSEE_COMMAND, BenchmarkError
from bench.harness.payloads import Message, Order, PlainOrder, Priority, Shipment, State
from fusee import Context, Engine, Query, Signal, workflow

BATCH_GC_THRESHOLDS, ADVISED_GC_THRESHOLDS = (50_000, 20, 100), (10_000, 1, 100)
"""The manual's settings of the garbage collector: for batch work, and for all other programs."""


class Load(msgspec.Struct, frozen=True):
    """The work of one repetition, and the settings of the process."""

    kind: str = "runs"
    """A key of `KINDS`."""
    step: str = "empty"
    """A key of `STEPS`, or "agent"."""
    runs: int = 1
    """The runs that start at once."""
    steps: int = 10
    """The steps of each run."""
    lines: int = payloads.ORDER_LINES
    """The lines of the order, if the step takes one."""
    has_uvloop: bool = False
    has_tuned_gc: bool = False
    """Whether the collector has the settings for batch work."""
    has_advised_gc: bool = False


class Sample(msgspec.Struct, frozen=True):
    """The cost of one repetition."""

    cpu_us: float
    """The CPU time for a step, or for a process if the load starts one."""
    peak_mib: float
    """The most memory that the load's process has had so far."""


# ------------------------------------------------------------ steps and workflows

has_begun = threading.Event()
"""Set whenever this process begins the code of a `waiting` run."""
progress = Query[None, int]("progress")
never = Signal[None]("never")


async def empty(value: int) -> int:
    return value


async def suspend(value: int) -> int:
    await asyncio.sleep(0)
    return value


def in_thread(value: int) -> int:
    return value


async def pay_model(order: Order) -> Order:
    return order.model_copy(update={"state": State.PAID})


async def pay_suspending(order: Order) -> Order:
    await asyncio.sleep(0)
    return order.model_copy(update={"state": State.PAID})


@fusee.step(retry=fusee.Retry())
async def pay_with_retries(order: Order) -> Order:
    return order.model_copy(update={"state": State.PAID})


async def pay_dataclass(order: PlainOrder) -> PlainOrder:
    return dataclasses.replace(order, state=State.PAID)


async def pay_dict(order: dict) -> dict:
    return order | {"state": "paid"}


async def expedite(shipment: Shipment) -> Shipment:
    return shipment.model_copy(update={"priority": Priority.EXPRESS})


async def answer(history: list[Message]) -> Message:
    return payloads.message(len(history))


STEPS: dict[str, tuple[Callable[[Any], Any], Callable[[int], Any]]] = {
    "empty": (empty, lambda _: 0),
    "suspends": (suspend, lambda _: 0),
    "thread": (in_thread, lambda _: 0),
    "pydantic": (pay_model, payloads.order),
    "order": (pay_suspending, payloads.order),
    "retry": (pay_with_retries, payloads.order),
    "dataclass": (pay_dataclass, payloads.plain_order),
    "dict": (pay_dict, payloads.order_dict),
    "shipment": (expedite, lambda _: payloads.shipment()),
}
"""Each step, and a function that makes its first input from a number of lines."""


@cache
def first_input(step: str, lines: int) -> Any:
    """Make a step's first input once, so that making it is not measured."""
    return STEPS[step][1](lines)


async def run_steps(ctx: Context, name: str, steps: int, lines: int) -> None:
    """Pass each step the result of the one before, or, for the agent, all earlier results."""
    if name == "agent":
        history = [Message(role="user", content="A question.")]
        for _ in range(steps):
            history.append(await ctx.step(answer, history))
    else:
        step, value = STEPS[name][0], first_input(name, lines)
        for _ in range(steps):
            value = await ctx.step(step, value)


chain = workflow(run_steps)


@workflow
async def waiting(ctx: Context, name: str, steps: int, lines: int) -> None:
    """Run the steps and stay open. A query tells how many steps are done: none or all."""
    done = 0
    has_begun.set()
    ctx.on_query(progress)(lambda: done)
    await run_steps(ctx, name, steps, lines)
    done = steps
    await ctx.wait_for(never)


# ------------------------------------------------------------ kinds of load
# Each yields the CPU seconds for a step or a process. Its first value is from the warm-up.


async def _repeat_runs(
    engine: Engine, load: Load, cpu_s: Callable[[], float], **options: Any
) -> AsyncIterator[float]:
    ids, calls = map(str, count()), engine.options(**options) if options else engine
    runs, steps = max(1, load.runs // 4), min(load.steps, 30)
    while True:
        began_s = cpu_s()
        await asyncio.gather(
            *(calls.run(chain, next(ids), load.step, steps, load.lines) for _ in range(runs))
        )
        await engine.count("id = 'none'")  # The run store must catch up to answer.
        yield (cpu_s() - began_s) / (runs * steps)
        runs, steps = load.runs, load.steps


async def local_runs(load: Load, directory: Path) -> AsyncIterator[float]:
    """Measure runs on a standalone engine, with the work of all its threads."""
    async with Engine.open(directory, workflows=[chain], blocked_after=None) as engine:
        async for cpu_s in _repeat_runs(engine, load, time.process_time):
            yield cpu_s


async def queued_runs(load: Load, directory: Path) -> AsyncIterator[float]:
    """Measure the same runs in a queue with a concurrency of 100."""
    queue = fusee.Queue("bench", concurrency=100)
    async with Engine.open(
        directory, workflows=[chain], queues=[queue], blocked_after=None
    ) as engine:
        async for cpu_s in _repeat_runs(engine, load, time.process_time, queue=queue):
            yield cpu_s


async def served_runs(load: Load, directory: Path) -> AsyncIterator[float]:
    """Measure a server. It stays on this core, and this process, its worker, moves away."""
    command = [sys.executable, *FUSEE_COMMAND, "server", "--dir", str(directory)]
    server = await asyncio.create_subprocess_exec(*command, stdout=sys.stderr)
    try:
        shared = os.sched_getaffinity(0)
        os.sched_setaffinity(0, os.sched_getaffinity(os.getppid()) - shared or shared)
        clock = (~server.pid << 3) | 2  # As clock_getcpuclockid(3) computes it.
        url = f"fusee+unix://{directory / 'server.sock'}"
        async with Engine.open(url, workflows=[chain], wait="ready", blocked_after=None) as engine:
            async for cpu_s in _repeat_runs(engine, load, lambda: time.clock_gettime(clock)):
                yield cpu_s
    finally:
        server.kill()


async def replays(load: Load, directory: Path) -> AsyncIterator[float]:
    """Measure a run's replay in a new engine, from the end of opening to the answer to a query."""
    async with Engine.open(directory, workflows=[waiting], blocked_after=None) as engine:
        run = await engine.start(waiting, "run", load.step, load.steps, load.lines)
        while not await run.query(progress):  # noqa: ASYNC110
            await asyncio.sleep(0.05)
    while True:
        async with Engine.open(directory, workflows=[waiting], blocked_after=None) as engine:
            has_begun.clear()
            began_s = time.process_time()
            done = await engine.get(waiting, "run").query(progress)
            cpu_s = time.process_time() - began_s
            if done != load.steps or not has_begun.is_set():
                raise BenchmarkError("the run did not replay between opening and the query")
        yield cpu_s / load.steps


FIRST_RESULT = """
import asyncio, sys, time
from fusee import Context, Engine, workflow

async def greet(name: str) -> str:
    return f"Hello, {name}"

@workflow
async def hello(ctx: Context, name: str) -> str:
    return await ctx.step(greet, name)

async def main() -> None:
    async with Engine.open(sys.argv[1], workflows=[hello]) as engine:
        await engine.run(hello, "first", "world")
        print(time.process_time())

asyncio.run(main())
"""


def _python_output(*arguments: str) -> bytes:
    return subprocess.run([sys.executable, *arguments], stdout=subprocess.PIPE, check=True).stdout


async def first_results(load: Load, directory: Path) -> AsyncIterator[float]:
    """Measure a new process on a new directory, from its start to the result of a run."""
    while True:
        yield float(_python_output("-c", FIRST_RESULT, str(directory)))
        shutil.rmtree(directory)


async def listings(load: Load, directory: Path) -> AsyncIterator[float]:
    """Measure the whole process of `fusee runs list`, on a directory that no engine has open."""

    def children_cpu_s() -> float:
        usage = resource.getrusage(resource.RUSAGE_CHILDREN)
        return usage.ru_utime + usage.ru_stime

    async with Engine.open(directory, workflows=[chain]) as engine:
        for number in range(load.runs):
            await engine.run(chain, str(number), load.step, load.steps, load.lines)
    while True:
        began_s = children_cpu_s()
        _python_output(*FUSEE_COMMAND, "runs", "list", "--dir", str(directory))
        yield children_cpu_s() - began_s


KINDS = {
    "runs": local_runs,
    "queued": queued_runs,
    "server": served_runs,
    "replay": replays,
    "first_result": first_results,
    "runs_list": listings,
}


def peak_mib() -> float:
    """Return the peak resident memory. `getrusage` would include the parent's before `exec`."""
    _, _, rest = Path("/proc/self/status").read_text().partition("VmHWM:")
    return int(rest.split()[0]) / 1024


async def serve(load: Load, directory: Path) -> None:
    """Warm up, wait for the other side, and report samples."""
    async with aclosing(KINDS[load.kind](load, directory)) as repetitions:
        await anext(repetitions)
        gc.collect()  # Both sides begin equally far from their next full collection.
        print(json.dumps(str(Path(fusee.__file__).parents[1])), flush=True)
        await asyncio.to_thread(sys.stdin.readline)
        async for cpu_s in repetitions:
            print(msgspec.json.encode(Sample(cpu_s * 1e6, peak_mib())).decode(), flush=True)


def main() -> None:
    """Read the command line, apply the load's settings, and serve."""
    load, new_loop = msgspec.json.decode(sys.argv[2], type=Load), None
    if load.has_uvloop:
        from uvloop import new_event_loop as new_loop
    if load.has_tuned_gc:
        gc.freeze()
        gc.set_threshold(*BATCH_GC_THRESHOLDS)
    if load.has_advised_gc:
        gc.set_threshold(*ADVISED_GC_THRESHOLDS)
    with asyncio.Runner(loop_factory=new_loop) as runner:
        runner.run(serve(load, Path(sys.argv[1])))


if __name__ == "__main__":
    main()
