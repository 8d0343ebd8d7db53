"""Record the log of each program, so that later releases prove that they can go on from it.

python -m tests.agents.langgraph.record NAME
"""

import asyncio
import lzma
import sys
from functools import partial
from pathlib import Path

import msgspec

from tests.agents import conftest  # noqa: F401  (It turns the frameworks' telemetry off.)
from tests.agents.langgraph.programs import PROGRAMS
from tests.agents.langgraph.support import tokens, workflow_of
from tests.support.memory_worlds import opened

FIXTURES = Path(__file__).with_name("fixtures")


async def log_of(program):
    async with opened(flow := workflow_of(partial(program.durable, tokens=tokens))) as world:
        await world.finish((await world.engine.start(flow, "r")).result())
    return world.log


def load(path):
    return msgspec.msgpack.decode(lzma.decompress(path.read_bytes()))


if __name__ == "__main__":
    logs = {name: asyncio.run(log_of(program)) for name, program in PROGRAMS.items()}
    FIXTURES.mkdir(exist_ok=True)
    (FIXTURES / f"{sys.argv[1]}.msgpack.xz").write_bytes(
        lzma.compress(msgspec.msgpack.encode(logs))
    )
