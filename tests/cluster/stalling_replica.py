"""One replica of an application whose steps stall its process.

    python stalling_replica.py DIR NAME ADDRESSES KIND COUNT SILENCE MAX_SILENCE

Replica "a" runs COUNT steps of one KIND at once and prints how many have ended. Every call of a
step adds a line to DIR/calls. The replica ends when its standard input does.
"""

from __future__ import annotations

import asyncio
import ctypes
import gc
import json
import sys
import time
from contextlib import suppress
from pathlib import Path

import fusee

COMPUTE_S = 0.1
STALL_S = 3
hold_lock = ctypes.PyDLL(None).sleep
"""Sleeps without releasing the interpreter lock: a long C call that costs no CPU."""


def note_call() -> None:
    with Path(sys.argv[1], "calls").open("a") as calls:
        print(fusee.current_step().key, file=calls)


def computes() -> None:
    note_call()
    until = time.thread_time() + COMPUTE_S
    while time.thread_time() < until:
        sum(i * i for i in range(5000))


def holds_the_lock() -> None:
    note_call()
    hold_lock(STALL_S)


async def blocks_the_loop() -> None:
    note_call()
    time.sleep(STALL_S)  # noqa: ASYNC251 - the fault


class Ballast:
    """Garbage that makes its collection as long as that of a very large heap."""

    def __init__(self) -> None:
        self.cycle = self

    def __del__(self) -> None:
        hold_lock(STALL_S - 1)


async def collects_garbage() -> None:
    """A deposition cancels this function before it ends, so it has no outcome to forward."""
    note_call()
    Ballast()
    gc.collect()
    await asyncio.sleep(0.2)


STEPS = {one.__name__: one for one in (computes, holds_the_lock, blocks_the_loop, collects_garbage)}


@fusee.workflow
async def work(ctx: fusee.Context, kind: str, count: int) -> int:
    return len(await asyncio.gather(*(ctx.step(STEPS[kind]) for _ in range(count))))


async def main(root: str, name: str, addresses: str, kind: str, count: str, *timeouts: str) -> None:
    cluster = fusee.Cluster(
        name, json.loads(addresses), silence_timeout=timeouts[0], max_silence_timeout=timeouts[1]
    )
    engine = fusee.Engine.open(Path(root, name), workflows=[work], cluster=cluster, wait="ready")
    async with engine:
        while name == "a":
            with suppress(fusee.NoQuorum, fusee.OutcomeUnknown):
                started = engine.options(request_id="once")
                print(await started.run(work, "run", kind, int(count)), flush=True)
                break
        await asyncio.to_thread(sys.stdin.read)


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
