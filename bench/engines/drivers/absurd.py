"""Absurd, on PostgreSQL.

Absurd's workers poll for tasks, and no one setting suits every phase: frequent polls start a run
sooner, but take CPU from a lone chain. The chain therefore has one worker, which does not poll
while it works. The concurrent phases have several, each with a connection of its own.

Absurd's clients poll for results too. To spare it that, the task tells this driver directly.

Absurd stores the types of JSON and has no support for models. A step therefore returns
`model_dump(mode="json")`, and the task validates that, as it would have to after a restart.
"""

from __future__ import annotations

import asyncio
import os
import sys
import threading
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

from absurd_sdk import Absurd, TaskContext

from bench.engines.drivers import Driver
from bench.engines.servers import Servers, run_tool, start_postgresql
from bench.engines.step import ORDER, count_down, pay
from bench.harness.payloads import Order, State

QUEUE = "bench"
WORKERS = 8
POLL_S = 0.02
"""With eight workers, a poll comes every 2.5 ms on average. The SDK's default is 0.25 s."""


def _pay(run: int, left: int, order: Order) -> dict[str, Any]:
    return pay(run, left, order).model_dump(mode="json")


class AbsurdDriver(Driver):
    """The only variant is `postgresql`."""

    async def start(self, variant: str, servers: Servers) -> dict[str, str]:
        self._url, settings = await start_postgresql(servers)
        psql_path = f"{servers.cache / 'postgresql' / 'bin'}{os.pathsep}{os.defpath}"
        variables = {"PATH": psql_path, "ABSURD_DATABASE_URL": self._url}
        # Without --ref, absurdctl applies the schema in its own package and downloads nothing.
        await run_tool(Path(sys.executable).with_name("absurdctl"), "init", env=variables)
        self._client = Absurd(self._url, queue_name=QUEUE)
        self._client.create_queue()
        self._client_thread = ThreadPoolExecutor(1)
        self._results: dict[int, Future[int]] = {}
        self._add_worker()
        return settings

    async def scale_up(self) -> None:
        for _ in range(WORKERS - 1):
            self._add_worker()

    def _add_worker(self) -> None:
        worker = Absurd(self._url, queue_name=QUEUE)
        worker.register_task(name="chain")(self._chain)
        worker.register_task(name="order_chain")(self._order_chain)
        threading.Thread(target=partial(worker.start_worker, poll_interval=POLL_S)).start()

    def _chain(self, params: dict[str, int], ctx: TaskContext) -> int:
        run, left, steps = params["run"], params["left"], 0
        while left:
            left = ctx.step("count_down", partial(count_down, run, left))
            steps += 1
        self._results.pop(run).set_result(steps)
        return steps

    def _order_chain(self, params: dict[str, int], ctx: TaskContext) -> int:
        run, left, order, steps = params["run"], params["left"], ORDER, 0
        while order.state is not State.PAID:
            order = Order.model_validate(ctx.step("pay", partial(_pay, run, left - steps, order)))
            steps += 1
        self._results.pop(run).set_result(steps)
        return steps

    async def run(self, number: int, steps: int) -> int:
        return await self._run_task("chain", number, steps)

    async def run_order(self, number: int, steps: int) -> int:
        return await self._run_task("order_chain", number, steps)

    async def _run_task(self, name: str, number: int, steps: int) -> int:
        result = self._results[number] = Future()
        spawn = partial(self._client.spawn, name, {"run": number, "left": steps}, queue=QUEUE)
        await asyncio.wrap_future(self._client_thread.submit(spawn))
        return await asyncio.wrap_future(result)


DRIVER = AbsurdDriver
