"""One replica of an application that blocks the event loop of the first primary.

    python hanging_replica.py DIR NAME ADDRESSES KIND SECONDS [HANG_TIMEOUT]

Each replica prints the result of the same run, and ends when its standard input does.
"""

from __future__ import annotations

import asyncio
import contextvars
import io
import json
import pdb
import sys
import time
from contextlib import suppress
from pathlib import Path

import fusee

ROOT, NAME, ADDRESSES, KIND, SECONDS, *LIMIT = sys.argv[1:]


class SlowUser(io.StringIO):
    def readline(self, size: int = -1) -> str:
        time.sleep(float(SECONDS))
        return "continue\n"


def block() -> None:
    if KIND == "debugger":
        pdb.Pdb(stdin=SlowUser(), stdout=io.StringIO(), readrc=False).set_trace()
    else:
        time.sleep(float(SECONDS))


def is_first_call() -> bool:
    with Path(ROOT, "calls").open("a") as calls:
        is_first = not calls.tell()
        print(NAME, file=calls)
    return is_first


async def serve() -> str:
    if not is_first_call():
        return "moved"
    if KIND == "step":
        block()
    else:
        asyncio.get_running_loop().call_soon(block, context=contextvars.Context())
        await asyncio.sleep(0.1)
    return "stayed"


@fusee.workflow
async def work(ctx: fusee.Context) -> str:
    return await ctx.step(serve)


async def main() -> None:
    limit = LIMIT[0] if LIMIT else None
    cluster = fusee.Cluster(NAME, json.loads(ADDRESSES), silence_timeout="10s", hang_timeout=limit)
    async with fusee.Engine.open(Path(ROOT, NAME), workflows=[work], cluster=cluster) as engine:
        while True:
            with suppress(fusee.NoQuorum, fusee.OutcomeUnknown):
                print(await engine.options(request_id="once").run(work, "run"), flush=True)
                break
        await asyncio.to_thread(sys.stdin.read)


asyncio.run(main())
