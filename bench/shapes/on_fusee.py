"""The shapes on Fusee with default settings. The same file drives every commit."""

from __future__ import annotations

import asyncio
import logging
from collections import defaultdict
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path
from typing import Any

import fusee
from bench.engines.json_client import JsonClient
from bench.engines.servers import HOST
from bench.harness.deployment import ROOT, check_source
from bench.shapes.catalog import Runs
from bench.shapes.driver import Driver
from bench.shapes.steps import READ, REVISE, read_text, revision_of, value_of
from cluster.local.ports import free_ports
from fusee import Context, Engine, Query, Signal, Update, workflow

ADD, BUMP, TOTAL = Update[int, int]("add"), Signal[int]("bump"), Query[None, int]("total")
RUNS = "/api/v1/runs"

_is_ready: defaultdict[str, asyncio.Event] = defaultdict(asyncio.Event)


@workflow(name="chain")
async def chain(ctx: Context, kind: str, kb: int, steps: int) -> int:
    value = value_of(kind, kb)
    for _ in range(steps):
        value = await ctx.step(REVISE[kind], value)
    return revision_of(value)


@workflow(name="shared")
async def shared(ctx: Context, kind: str, kb: int, steps: int) -> int:
    value = await ctx.step(REVISE[kind], value_of(kind, kb))
    return sum([await ctx.step(READ[kind], value, index) for index in range(steps)])


@workflow(name="bound")
async def bound(ctx: Context, kind: str, kb: int, steps: int) -> int:
    value = await ctx.step(REVISE[kind], value_of(kind, kb))
    return sum([await ctx.step(partial(READ[kind], value), index) for index in range(steps)])


@workflow(name="fan_out")
async def fan_out(ctx: Context, _kind: str, _kb: int, steps: int) -> int:
    return sum(await asyncio.gather(*(ctx.step(read_text, "x", 0) for _ in range(steps))))


@workflow(name="children")
async def children(ctx: Context, kind: str, kb: int, steps: int) -> int:
    calls = (ctx.child(chain, f"{ctx.info.id}-{number}", kind, kb, 1) for number in range(steps))
    return sum(await asyncio.gather(*calls))


async def announce(run_id: str) -> None:
    _is_ready[run_id].set()


@workflow(name="counter")
async def counter(ctx: Context, kind: str, steps: int) -> None:
    total, value = 0, value_of(kind, 1)

    @ctx.on_update(ADD)
    def add(more: int) -> int:
        nonlocal total
        total += more
        return total

    @ctx.on_signal(BUMP)
    def bump(more: int) -> None:
        add(more)

    ctx.on_query(TOTAL)(lambda: total)
    for _ in range(steps):
        value = await ctx.step(REVISE[kind], value)
    await ctx.step(announce, ctx.info.id)
    await ctx.condition(lambda: total < 0)


WORKFLOWS: dict[str, Any] = {
    one.name: one for one in (chain, shared, bound, fan_out, children, counter)
}


def _user_token() -> str | None:
    """Return the token that the engine will ask for. An earlier commit in `tree` asks for none."""
    try:
        from fusee.io.host.user_token import create_token
    except ImportError:
        return None
    return create_token()


class FuseeDriver(Driver):
    """The settings are `dir`, and optionally the source `tree` and `options` of `Engine.open`."""

    async def start(self, settings: dict[str, Any]) -> None:
        check_source(str(Path(fusee.__file__).parents[1]), Path(settings.get("tree", ROOT)))
        logging.getLogger("fusee").setLevel(logging.ERROR)  # It warns of each large result.
        (port,) = free_ports(1)
        options = {"api": f"{HOST}:{port}", "wait": "ready", **settings.get("options", {})}
        self._open = partial(Engine.open, settings["dir"], workflows=WORKFLOWS.values(), **options)
        self._http, self._stack = JsonClient(port, _user_token()), AsyncExitStack()
        await self.restart()
        # A commit without this parameter needs a second request for the result.
        self._start_waits = "'name': 'wait_for_result'" in str(
            await self._http.get("/api/v1/openapi.json")
        )

    async def run(self, run_id: str, shape: Runs) -> Any:
        if not shape.is_over_http:
            code = WORKFLOWS[shape.workflow]
            return await self._engine.run(code, run_id, shape.kind, shape.kb, shape.steps)
        given = {"kind": shape.kind, "kb": shape.kb, "steps": shape.steps}
        start = {"id": run_id, "workflow": shape.workflow, "input": given}
        if self._start_waits:
            answer = await self._http.post(f"{RUNS}?wait_for_result=true", start)
            return answer["outcome"]["result"]
        await self._http.post(RUNS, start)
        return (await self._http.get(f"{RUNS}/{run_id}/result?wait=1m"))["result"]

    async def create(self, run_id: str, kind: str, steps: int) -> None:
        await self._engine.start(counter, run_id, kind, steps)
        await _is_ready[run_id].wait()

    async def send(self, run_id: str, verb: str) -> Any:
        run = self._engine.get(counter, run_id)
        if verb == "query":
            return await run.query(TOTAL)
        return await (run.update(ADD, 1) if verb == "update" else run.signal(BUMP, 1))

    async def until_parked(self) -> None:
        table = self._engine.runtime.core.table  # The public API does not show parking.
        while not all(run.is_parked for run in table.open_runs()):  # noqa: ASYNC110
            await asyncio.sleep(0.2)
        await self.settle()
        await asyncio.sleep(1)  # Runs leave memory once the store has them.

    async def restart(self) -> None:
        await self._stack.aclose()
        self._engine = await self._stack.enter_async_context(self._open())

    async def settle(self) -> None:
        await self._engine.count("id = 'none'")  # The run store must catch up to answer.


DRIVER = FuseeDriver
