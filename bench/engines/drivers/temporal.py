"""Temporal's development server on a SQLite file, with a worker in this process.

`default` is the server as it comes. It polls its task queue 20 times a second, which sets the pace
of a lone workflow. `tuned` lifts that limit, hands activities straight to the worker, and uses
SQLite's WAL. Both are durable at each step. Local activities would not be, so neither uses them.

The workflow sandbox is off in both, which saves Temporal an import for each run. Values
go through the SDK's data converter for pydantic.
"""

from __future__ import annotations

import asyncio
from datetime import timedelta

from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.contrib.pydantic import pydantic_data_converter
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

from bench.engines.drivers import Driver
from bench.engines.servers import Servers, start_temporal
from bench.engines.step import ORDER, count_down_async, pay_async
from bench.harness.payloads import State

QUEUE = "bench"
ACTIVITY_TIMEOUT = timedelta(seconds=60)

step = activity.defn(count_down_async)
order_step = activity.defn(pay_async)


@workflow.defn
class Chain:
    """The workflow of empty steps."""

    @workflow.run
    async def run(self, run: int, left: int) -> int:
        """Run the steps."""
        steps = 0
        while left:
            left = await workflow.execute_activity(
                step, args=[run, left], start_to_close_timeout=ACTIVITY_TIMEOUT
            )
            steps += 1
        return steps


@workflow.defn
class OrderChain:
    """The workflow with an order."""

    @workflow.run
    async def run(self, run: int, left: int) -> int:
        """Pass the order through the steps."""
        order, steps = ORDER, 0
        while order.state is not State.PAID:
            order = await workflow.execute_activity(
                order_step, args=[run, left - steps, order], start_to_close_timeout=ACTIVITY_TIMEOUT
            )
            steps += 1
        return steps


class TemporalDriver(Driver):
    """The variants are `default` and `tuned`."""

    async def start(self, variant: str, servers: Servers) -> dict[str, str]:
        self._is_tuned = variant == "tuned"
        address, settings = await start_temporal(servers, is_tuned=self._is_tuned)
        self._client = await Client.connect(address, data_converter=pydantic_data_converter)
        worker = Worker(
            self._client,
            task_queue=QUEUE,
            workflows=[Chain, OrderChain],
            activities=[step, order_step],
            workflow_runner=UnsandboxedWorkflowRunner(),
            max_concurrent_activities=200,
            max_concurrent_workflow_tasks=200,
        )
        self._worker = asyncio.create_task(worker.run())
        await self.run(-1, 1)
        return settings

    async def run(self, number: int, steps: int) -> int:
        return await self._execute(Chain, number, steps)

    async def run_order(self, number: int, steps: int) -> int:
        return await self._execute(OrderChain, number, steps)

    async def _execute(self, kind: type[Chain | OrderChain], number: int, steps: int) -> int:
        return await self._client.execute_workflow(
            kind.run,
            args=[number, steps],
            id=f"{kind.__name__}-{number}",
            task_queue=QUEUE,
            request_eager_start=self._is_tuned,
        )


DRIVER = TemporalDriver
