"""The shapes on Restate: a plain service, and a virtual object in place of a long-lived run."""

from __future__ import annotations

from functools import partial
from pathlib import Path
from typing import Any

import restate

from bench.engines.drivers.restate import serve
from bench.engines.json_client import JsonClient
from bench.engines.servers import Servers
from bench.shapes.catalog import Runs
from bench.shapes.driver import Driver
from bench.shapes.steps import READ, REVISE, TYPES, read_text, revision_of, value_of

RETURNS = {kind: restate.RunOptions(type_hint=hint) for kind, hint in TYPES.items()}
HANDLERS = {"update": "add", "signal": "add/send", "query": "total"}

service, counter = restate.Service("Shapes"), restate.VirtualObject("Counter")


@service.handler()
async def chain(ctx: restate.Context, request: list[Any]) -> int:
    kind, kb, steps = request
    value = value_of(kind, kb)
    for _ in range(steps):
        value = await ctx.run_typed("revise", REVISE[kind], RETURNS[kind], value)
    return revision_of(value)


@service.handler()
async def shared(ctx: restate.Context, request: list[Any]) -> int:
    kind, kb, steps = request
    value = await ctx.run_typed("revise", REVISE[kind], RETURNS[kind], value_of(kind, kb))
    read = partial(ctx.run_typed, "read", READ[kind], RETURNS["int"], value)
    return sum([await read(index) for index in range(steps)])


@service.handler()
async def fan_out(ctx: restate.Context, request: list[Any]) -> int:
    calls = [ctx.run_typed("read", read_text, RETURNS["int"], "x", 0) for _ in range(request[2])]
    return sum([await call for call in await restate.gather(*calls)])


@service.handler()
async def children(ctx: restate.Context, request: list[Any]) -> int:
    kind, kb, steps = request
    calls = [ctx.service_call(chain, [kind, kb, 1]) for _ in range(steps)]
    return sum([await call for call in calls])


@counter.handler()
async def create(ctx: restate.ObjectContext, kind: str) -> int:
    """Store the value. An object has no history, so the number of earlier steps does not matter."""
    ctx.set("value", await ctx.run_typed("revise", REVISE[kind], RETURNS[kind], value_of(kind, 1)))
    return 0


@counter.handler()
async def add(ctx: restate.ObjectContext, more: int) -> int:
    count = (await ctx.get("total") or 0) + more
    ctx.set("total", count)
    return count


@counter.handler(kind="shared")
async def total(ctx: restate.ObjectSharedContext, _: int) -> int:
    return await ctx.get("total") or 0


class RestateDriver(Driver):
    """The settings have the URLs `admin` and `ingress`. Objects need no parking and no restart."""

    async def start(self, settings: dict[str, Any]) -> None:
        admin, self._ingress = (
            JsonClient(int(settings[name].rpartition(":")[2])) for name in ("admin", "ingress")
        )
        url, self._service = serve(service, counter)
        until_ready = Servers(Path.cwd(), Path(settings["cache"])).until_ready
        await until_ready(partial(admin.post, "/deployments", {"uri": url}))
        await until_ready(partial(self.run, "", Runs("a first run")))

    async def run(self, run_id: str, shape: Runs) -> Any:
        # Restate records no arguments, so binding one changes nothing.
        handler = "shared" if shape.workflow == "bound" else shape.workflow
        return await self._ingress.post(f"/Shapes/{handler}", [shape.kind, shape.kb, shape.steps])

    async def create(self, run_id: str, kind: str, steps: int) -> None:
        await self._ingress.post(f"/Counter/{run_id}/create", kind)

    async def send(self, run_id: str, verb: str) -> Any:
        return await self._ingress.post(f"/Counter/{run_id}/{HANDLERS[verb]}", 1)


DRIVER = RestateDriver
