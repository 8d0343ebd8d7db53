"""Restate, as one node or three, with its service in this process behind Hypercorn (HTTP/2).

The SDK stores the order as pydantic's JSON. Each step is given the type of its result, which the
SDK would otherwise look up in the function's signature at every call.
"""

from __future__ import annotations

import asyncio
import sys
from functools import partial

import hypercorn
import hypercorn.asyncio
import restate

from bench.engines.drivers import Driver
from bench.engines.json_client import JsonClient
from bench.engines.servers import HOST, Servers, restate_settings, start_restate
from bench.engines.step import ORDER, count_down_async, pay_async
from bench.harness.payloads import Order, State
from cluster.local.ports import free_ports

RETURNS_INT, RETURNS_ORDER = restate.RunOptions(type_hint=int), restate.RunOptions(type_hint=Order)

service = restate.Service("Bench")


@service.handler()
async def chain(ctx: restate.Context, request: list[int]) -> int:
    """Run the steps."""
    (run, left), steps = request, 0
    while left:
        left = await ctx.run_typed("count_down", count_down_async, RETURNS_INT, run, left)
        steps += 1
    return steps


@service.handler()
async def order_chain(ctx: restate.Context, request: list[int]) -> int:
    """Pass the order through the steps."""
    (run, left), order, steps = request, ORDER, 0
    while order.state is not State.PAID:
        order = await ctx.run_typed("pay", pay_async, RETURNS_ORDER, run, left - steps, order)
        steps += 1
    return steps


def serve(*services: restate.Service | restate.VirtualObject) -> tuple[str, asyncio.Task[None]]:
    """Serve the services. Return their URL, and the task, which the caller must keep."""
    address = f"{HOST}:{free_ports(1)[0]}"
    config = hypercorn.Config.from_mapping(
        bind=[address],
        loglevel="ERROR",
        # Hypercorn's default limits would hold up runs and close Restate's connection.
        h2_max_concurrent_streams=2**31 - 1,
        keep_alive_max_requests=sys.maxsize,
        keep_alive_timeout=3600,
    )
    app, never = restate.app(list(services)), asyncio.Event()
    serving = hypercorn.asyncio.serve(app, config, shutdown_trigger=never.wait)
    return f"http://{address}", asyncio.create_task(serving)


class RestateDriver(Driver):
    """The variants are `single` and `cluster`."""

    async def start(self, variant: str, servers: Servers) -> dict[str, str]:
        node = start_restate(servers, nodes=3 if variant == "cluster" else 1)
        url, self._service = serve(service)
        deployment = {"uri": url}
        await servers.until_ready(
            partial(JsonClient(node.admin_port).post, "/deployments", deployment)
        )
        self._ingress = JsonClient(node.ingress_port)
        await servers.until_ready(partial(self.run, -1, 1))
        return await restate_settings(servers, node)

    async def run(self, number: int, steps: int) -> int:
        return int(await self._ingress.post("/Bench/chain", [number, steps]))

    async def run_order(self, number: int, steps: int) -> int:
        return int(await self._ingress.post("/Bench/order_chain", [number, steps]))


DRIVER = RestateDriver
