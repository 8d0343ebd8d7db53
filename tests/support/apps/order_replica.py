"""One replica of a small application. It uses only the public API of the first release.

    python -m tests.support.apps.order_replica DIR NAME a=HOST:PORT,b=HOST:PORT,c=HOST:PORT

Each call of a step appends its key and input to `DIR/../calls`. Commands come on stdin:

    load PREFIX     start orders without a pause; print `acked ID` and `result ID VALUE` for each
    result ID       print `result ID VALUE`
    freeze ID S     run a workflow whose step keeps the interpreter lock for S seconds

The process closes its engine and ends when stdin does.
"""

from __future__ import annotations

import asyncio
import ctypes
import logging
import sys
from itertools import count
from pathlib import Path

import fusee
from fusee import Cluster, Context, Engine
from tests.support.children import print_line

STEPS = 3


def note_call(given: object) -> None:
    with (Path(sys.argv[1]).parent / "calls").open("a") as calls:
        calls.write(f"{fusee.current_step().key} {given}\n")


@fusee.step
async def extend(text: str) -> str:
    note_call(text)
    await asyncio.sleep(0.005)
    return f"{text}+"


@fusee.workflow
async def order(ctx: Context, text: str) -> str:
    for _ in range(STEPS):
        text = await ctx.step(extend, text)
    return text


@fusee.step
def keep_lock(seconds: int) -> int:
    note_call(seconds)
    ctypes.PyDLL(None).sleep(seconds)  # A call through `PyDLL` does not release the lock.
    return seconds


@fusee.workflow
async def freeze(ctx: Context, seconds: int) -> int:
    return await ctx.step(keep_lock, seconds)


async def load(engine: Engine, prefix: str) -> None:
    for number in count():
        run_id = f"{prefix}-{number}"
        run = await engine.start(order, run_id, run_id)
        print_line("acked", run_id)
        print_line("result", run_id, await run.result())


async def obey(engine: Engine, command: str, name: str, seconds: str = "0") -> None:
    if command == "load":
        await load(engine, name)
    elif command == "freeze":
        print_line("result", name, await engine.run(freeze, name, int(seconds)))
    else:
        print_line("result", name, await engine.get(order, name).result())


async def main(directory: str, name: str, group: str) -> None:
    cluster = Cluster(name, dict(member.split("=") for member in group.split(",")))
    async with (
        Engine.open(directory, workflows=[order, freeze], cluster=cluster) as engine,
        asyncio.TaskGroup() as commands,
    ):
        tasks = []
        while line := await asyncio.to_thread(sys.stdin.readline):
            tasks.append(commands.create_task(obey(engine, *line.split())))
        for task in tasks:
            task.cancel()


if __name__ == "__main__":
    logging.basicConfig(level=logging.INFO)
    asyncio.run(main(*sys.argv[1:]))
