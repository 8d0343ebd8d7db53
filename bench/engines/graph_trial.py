"""One trial of `bench.engines.graphs`. It runs on the Python that has LangGraph's checkpointers.

python -m bench.engines.graph_trial CHECKPOINTER async|sync DIRECTORY CACHE RUNS
"""

from __future__ import annotations

import asyncio
import importlib
import sys
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager, closing
from pathlib import Path
from statistics import median
from time import perf_counter
from typing import Any, TypedDict

import fusee
from bench.engines.servers import Servers, start_postgresql

NODES = 100
WARM_UPS = 2
Invoke = Callable[[str], Awaitable[Any]]
"""Runs the graph once on a new thread of this ID."""


class State(TypedDict):
    """The state of the graph."""

    count: int


def count(state: State) -> State:
    """Do the work of one node."""
    return {"count": state["count"] + 1}


async def count_async(state: State) -> State:
    """Do the work of one node."""
    return count(state)


def imported(path: str) -> Any:
    """Return a class that only the trial's environment has."""
    module, _, name = path.rpartition(".")
    return getattr(importlib.import_module(module), name)


def chain(*, is_async: bool, checkpointer: Any = None) -> Any:
    """Return a graph whose nodes run one after the other."""
    nodes = [(f"node{number}", count_async if is_async else count) for number in range(NODES)]
    builder = imported("langgraph.graph.StateGraph")(State).add_sequence(nodes)
    return builder.set_entry_point("node0").compile(checkpointer=checkpointer)


@asynccontextmanager
async def on_fusee(servers: Servers, *, is_async: bool) -> AsyncGenerator[Invoke]:
    """Run the graph in a workflow of a standalone engine."""
    graph, run_graph = chain(is_async=is_async), imported("fusee.integrations.langgraph.run_graph")

    @fusee.workflow
    async def counting(ctx: fusee.Context) -> Any:
        return await run_graph(ctx, graph, {"count": 0})

    async with fusee.Engine.open(servers.directory / "fusee", workflows=[counting]) as engine:

        async def invoke(thread_id: str) -> Any:
            return await (await engine.start(counting, thread_id)).result()

        yield invoke


@asynccontextmanager
async def on_langgraph(kind: str, servers: Servers, *, is_async: bool) -> AsyncGenerator[Invoke]:
    """Run the graph with one of LangGraph's own checkpointers."""
    async with AsyncExitStack() as stack:
        graph = chain(is_async=is_async, checkpointer=await _saver(kind, servers, stack, is_async))

        async def invoke(thread_id: str) -> Any:
            given = {"count": 0}, {"configurable": {"thread_id": thread_id}}
            if is_async:
                return await graph.ainvoke(*given, durability="sync")
            return graph.invoke(*given, durability="sync")

        yield invoke


async def _saver(kind: str, servers: Servers, stack: AsyncExitStack, is_async: bool) -> Any:
    if kind == "memory":
        return imported("langgraph.checkpoint.memory.InMemorySaver")()
    if kind == "sqlite":
        module, name, address = "sqlite", "SqliteSaver", str(servers.directory / "graph.sqlite")
    else:
        module, name, address = "postgres", "PostgresSaver", (await start_postgresql(servers))[0]
    path = f"langgraph.checkpoint.{module}.{'aio.Async' if is_async else ''}{name}"
    opening = imported(path).from_conn_string(address)
    saver = await stack.enter_async_context(opening) if is_async else stack.enter_context(opening)
    calls = [saver.setup]
    if kind == "sqlite":  # The checkpointer chooses the WAL, and leaves this to the SQLite build.
        calls.append(lambda: saver.conn.execute("PRAGMA synchronous=FULL"))
    for call in calls:
        await call() if is_async else call()
    return saver


async def trial(name: str, style: str, directory: str, cache: str, runs: str) -> None:
    """Print the median time of a node in seconds."""
    driver, _, kind = name.partition("-")
    is_async, times = style == "async", list[float]()
    with closing(Servers(Path(directory), Path(cache))) as servers:
        opening = (
            on_fusee(servers, is_async=is_async)
            if driver == "fusee"
            else on_langgraph(kind, servers, is_async=is_async)
        )
        async with opening as invoke:
            for number in range(WARM_UPS + int(runs)):
                began = perf_counter()
                output = await invoke(f"run-{number}")
                times.append(perf_counter() - began)
                assert output == {"count": NODES}, "each node runs once"
    print(median(times[WARM_UPS:]) / NODES, flush=True)


if __name__ == "__main__":
    asyncio.run(trial(*sys.argv[1:]))
