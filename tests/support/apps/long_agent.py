"""An agent loop of 1,000 turns of 1 KB. It prints its journal's size and its peak memory as JSON.

    python -m tests.support.apps.long_agent DIRECTORY SHAPE [die]

With `die`, the process exits in the last step, so that the next one has to replay the whole run.
"""

from __future__ import annotations

import asyncio
import json
import os
import re
import sys
from pathlib import Path
from zlib import crc32

from fusee import Context, Engine, workflow

TURNS = 1_000
WINDOW = 200


def report(**more):
    # Not `ru_maxrss`, which starts at the size of the parent process.
    peak_kib = re.search(r"VmHWM:\s*(\d+)", Path("/proc/self/status").read_text())[1]
    print(json.dumps({"peak_bytes": int(peak_kib) * 1024, **more}), flush=True)


async def ask(turn: int, history: list[str]) -> str:
    if turn == TURNS:
        report(last_input=crc32(json.dumps(history).encode()))
        if "die" in sys.argv:
            os._exit(0)
    return os.urandom(512).hex()


@workflow
async def agent(ctx: Context, shape: str) -> None:
    history: list[str] = []
    for turn in range(1, TURNS + 1):
        history.append(await ctx.step(ask, turn, history))
        if shape == "window":
            del history[:-WINDOW]
        elif shape == "edited":
            history[turn // 2] = history[turn // 2][::-1][:1000] + " (edited)"


async def main(directory, shape):
    async with Engine.open(directory, workflows=[agent]) as engine:
        run = await engine.options(on_conflict="use_existing").start(agent, "chat", shape)
        await run.result()
        report(journal_bytes=(await run.describe()).journal_bytes)


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:3]))
