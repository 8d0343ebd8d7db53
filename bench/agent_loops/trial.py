"""One trial: conversations in an engine, by turns with the same ones without it.

python -m bench.agent_loops.trial FRAMEWORK ENGINE DIRECTORY CACHE PAIRS TURNS

It runs on the Python that has the engine's SDK, and prints its samples as JSON. With 0 pairs, it
holds one conversation in the engine and none without.
"""

from __future__ import annotations

import asyncio
import importlib
import json
import os
import sys
from collections.abc import AsyncGenerator, Callable
from contextlib import asynccontextmanager, closing
from pathlib import Path
from time import perf_counter, process_time
from typing import Any
from uuid import uuid4

from bench.agent_loops import Conversation
from bench.engines.servers import Servers

WARM_UP_TURNS = 5


class Plain:
    """Runs a conversation without an engine."""

    def __init__(self, converse: Conversation) -> None:
        self.converse = converse

    async def run(self, run_id: str, turns: int) -> str:
        return await self.converse(turns)

    async def settle(self) -> None:
        """Finish the work that follows the result."""


class OnFusee(Plain):
    """Runs it as a workflow of a standalone engine with default settings."""

    @asynccontextmanager
    async def opened(self, variant: str, servers: Servers) -> AsyncGenerator[None]:
        import fusee

        @fusee.workflow(name="converse")
        async def converse(ctx: Any, turns: int) -> str:
            return await self.converse(turns)

        self._workflow = converse
        async with fusee.Engine.open(servers.directory / "data", workflows=[converse]) as engine:
            self._engine = engine
            yield

    async def run(self, run_id: str, turns: int) -> str:
        return await (await self._engine.start(self._workflow, run_id, turns)).result()

    async def settle(self) -> None:
        await self._engine.count()  # This waits until the run store has everything (FR-2).

    async def recorded(self, run_id: str) -> dict[str, int]:
        run = self._engine.get(self._workflow, run_id)
        steps = sum(entry.kind == "step" for entry in await run.journal(full_inputs=False))
        return {"steps": steps, "journal_bytes": (await run.describe()).journal_bytes}


class OnDbos(Plain):
    """Runs it as a workflow of DBOS, with the settings of the other comparisons."""

    @asynccontextmanager
    async def opened(self, variant: str, servers: Servers) -> AsyncGenerator[None]:
        from dbos import DBOS

        from bench.engines.drivers.dbos import DbosDriver

        @DBOS.workflow(name="converse")
        async def converse(turns: int) -> str:
            return await self.converse(turns)

        self._workflow = converse
        await DbosDriver().start(variant, servers)
        yield

    async def run(self, run_id: str, turns: int) -> str:
        from dbos import SetWorkflowID

        with SetWorkflowID(run_id):
            return await self._workflow(turns)

    async def recorded(self, run_id: str) -> dict[str, int]:
        from dbos import DBOS

        return {"steps": len(await DBOS.list_workflow_steps_async(run_id))}


async def sample(runner: Any, turns: int) -> dict[str, float]:
    """Hold one conversation, check it, and return its seconds and its record."""
    run_id = uuid4().hex
    began_s, began_cpu_s = perf_counter(), process_time()
    answer = await runner.run(run_id, turns)
    seconds = {"elapsed": perf_counter() - began_s}
    await runner.settle()
    seconds["cpu"] = process_time() - began_cpu_s
    assert answer == str(turns), f"the model read {answer} of {turns} pages"
    if type(runner) is Plain:
        return seconds
    recorded = await runner.recorded(run_id)
    assert recorded["steps"] > 2 * turns, f"{turns} turns were recorded as {recorded}"
    return seconds | recorded


async def trial(framework: str, name: str, directory: str, cache: str, *counts: str) -> None:
    """Print the samples of one engine, and exit."""
    pairs, turns = map(int, counts)
    engine, _, variant = name.partition("-")
    conversation: Callable[[str], Conversation]
    conversation = importlib.import_module(f"bench.agent_loops.{framework}").conversation
    plain = Plain(conversation("none"))
    durable = {"fusee": OnFusee, "dbos": OnDbos}[engine](conversation(engine))
    samples: dict[str, list[dict[str, float]]] = {"plain": [], "durable": []}
    with closing(Servers(Path(directory), Path(cache))) as servers:
        async with durable.opened(variant, servers):
            await sample(plain, WARM_UP_TURNS)
            await sample(durable, WARM_UP_TURNS)
            for _ in range(pairs):
                samples["plain"].append(await sample(plain, turns))
                samples["durable"].append(await sample(durable, turns))
            if not pairs:
                samples["durable"].append(await sample(durable, turns))
    print(json.dumps(samples), flush=True)
    os._exit(0)  # The threads of DBOS would keep the process alive.


if __name__ == "__main__":
    asyncio.run(trial(*sys.argv[1:]))
