"""DBOS, on SQLite or PostgreSQL.

The workflows are synchronous and run in threads, which is DBOS's faster form. On SQLite, DBOS
leaves the rollback journal on, at four flushes a commit. This driver switches to WAL with
`synchronous=FULL`, which is as durable at one flush.

DBOS stores the order with pickle, its default.
"""

from __future__ import annotations

import asyncio
import sqlite3
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import sqlalchemy
from dbos import DBOS

from bench.engines.drivers import Driver
from bench.engines.servers import Servers, start_postgresql
from bench.engines.step import ORDER, count_down, pay
from bench.harness.payloads import State

THREADS = 16
"""Fewer than the 20 connections of DBOS's pool, so that no workflow waits for a connection."""

POLL_S = 0.01

step = DBOS.step()(count_down)
order_step = DBOS.step()(pay)


@DBOS.workflow()
def chain(run: int, left: int) -> int:
    """Run the steps."""
    steps = 0
    while left:
        left = step(run, left)
        steps += 1
    return steps


@DBOS.workflow()
def order_chain(run: int, left: int) -> int:
    """Pass the order through the steps."""
    order, steps = ORDER, 0
    while order.state is not State.PAID:
        order = order_step(run, left - steps, order)
        steps += 1
    return steps


def _use_wal(settings: dict[str, str]) -> None:
    """Configure each connection that DBOS opens, and note what SQLite reports back."""

    def configure(connection: sqlite3.Connection, _record: Any) -> None:
        for pragma, value in (("journal_mode", "WAL"), ("synchronous", "FULL")):
            connection.execute(f"PRAGMA {pragma}={value}")
            settings[pragma] = str(connection.execute(f"PRAGMA {pragma}").fetchone()[0])

    sqlalchemy.event.listen(sqlalchemy.Engine, "connect", configure)


class DbosDriver(Driver):
    """The variants are `sqlite` and `postgresql`."""

    async def start(self, variant: str, servers: Servers) -> dict[str, str]:
        if variant == "sqlite":
            url = f"sqlite:///{servers.directory}/dbos.sqlite"
            settings = {"sqlite": sqlite3.sqlite_version}
            _use_wal(settings)
        else:
            url, settings = await start_postgresql(servers)
        config = {"name": "bench", "system_database_url": url, "enable_otlp": False}
        DBOS(config={**config, "log_level": "ERROR"})
        await asyncio.to_thread(DBOS.launch)
        self._threads = ThreadPoolExecutor(THREADS)
        return settings

    async def scale_up(self) -> None:
        """Fill the connection pool."""
        await asyncio.gather(*(self.run(-1, 2) for _ in range(THREADS)))

    async def run(self, number: int, steps: int) -> int:
        return await asyncio.wrap_future(self._threads.submit(chain, number, steps))

    async def run_order(self, number: int, steps: int) -> int:
        return await asyncio.wrap_future(self._threads.submit(order_chain, number, steps))

    async def run_queued(self, numbers: range) -> int:
        """Run `chain` with one step for each number, through a queue. Return the count of steps."""

        def run_all() -> int:
            # With the default of a second between polls, the queue would mostly be idle.
            queue = DBOS.register_queue(
                "bench", global_concurrency=100, polling_interval_sec=POLL_S
            )
            handles = list(self._threads.map(lambda n: queue.enqueue(chain, n, 1), numbers))
            return sum(handle.get_result(polling_interval_sec=POLL_S) for handle in handles)

        return await asyncio.to_thread(run_all)


DRIVER = DbosDriver
