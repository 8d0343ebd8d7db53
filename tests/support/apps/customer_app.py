"""A small shop for tests of disk space and erasure. Its configuration comes from the environment.

    python -m tests.support.apps.customer_app [kill|pause FUNCTION COUNT]

With arguments, the process is killed, or a thread pauses, when a function of that qualified name is
entered for the COUNT-th time. It first prints `reached FUNCTION`. A pause ends when stdin says
`resume`, or when the engine closes and has interrupted its compaction.

Commands come on stdin, and the process prints `done COMMAND` after each:

    flood COUNT     finish COUNT orders of the customer "flood", and an eighth as many that stay
    load PREFIX     finish orders without a pause, and print `result ID` for each
"""

from __future__ import annotations

import asyncio
import logging
import os
import random
import signal
import sys
import threading
from itertools import count
from types import FrameType

import fusee
from fusee import Context, Engine, SearchKey, Signal, Stream
from tests.support.children import print_line

NOTE_BYTES = 40_000
customer = SearchKey[str]("Customer")
paid = Signal[str]("paid")
events = Stream[str]("events")


@fusee.step
async def label(address: str) -> str:
    return f"to {address}"


@fusee.workflow
async def delivery(ctx: Context, address: str) -> str:
    return await ctx.step(label, address)


@fusee.workflow
async def order(ctx: Context, address: str, ending: str = "") -> str:
    await events.write(address)
    if ending == "waits":
        await ctx.wait_for(paid)
    if ending == "fails":
        raise ValueError(f"no such street: {address}")
    return await ctx.child(delivery, f"parcel-{ctx.uuid4()}", address)


@fusee.workflow
async def note(ctx: Context, text: str) -> int:
    return len(text)


WORKFLOWS = [order, delivery, note]


def noise(size_bytes: int) -> str:
    """Return a text that the store does not compress."""
    return random.randbytes(size_bytes // 2).hex()


async def flood(engine: Engine, runs: int) -> None:
    async def finish(number: int) -> None:
        found_by = engine.options(search=[customer.set("flood" if number % 9 else "kept")])
        await found_by.run(note, f"note-{number}", noise(NOTE_BYTES))

    numbers = range(runs + runs // 8)
    for first in numbers[::45]:
        await asyncio.gather(*map(finish, numbers[first : first + 45]))


async def obey(engine: Engine, resumed: threading.Event, command: str, argument: str = "") -> None:
    if command == "flood":
        await flood(engine, int(argument))
    elif command == "resume":
        resumed.set()
    else:
        for number in count():
            await engine.run(order, f"{argument}-{number}", "somewhere")
            print_line("result", f"{argument}-{number}")
            await asyncio.sleep(0.02)
    print_line("done", command)


def watch(resumed: threading.Event, action: str, function: str, nth: str) -> None:
    calls = count(1)

    def on_event(frame: FrameType, event: str, _: object) -> None:
        if event == "call" and frame.f_code.co_qualname == function and next(calls) == int(nth):
            print_line("reached", function)
            if action == "kill":
                os.kill(os.getpid(), signal.SIGKILL)
            resumed.wait()
        elif event == "return" and frame.f_code.co_qualname == "Rewriter.interrupt":
            resumed.set()

    sys.setprofile(on_event)
    threading.setprofile(on_event)


async def main() -> None:
    resumed = threading.Event()
    async with Engine.open(workflows=WORKFLOWS) as engine, asyncio.TaskGroup() as commands:
        if sys.argv[1:]:
            watch(resumed, *sys.argv[1:])
        print_line("open", os.getpid())
        tasks = []
        while line := await asyncio.to_thread(sys.stdin.readline):
            tasks.append(commands.create_task(obey(engine, resumed, *line.split())))
        for task in tasks:
            task.cancel()


if __name__ == "__main__":
    logging.basicConfig(level=logging.INFO)
    asyncio.run(main())
