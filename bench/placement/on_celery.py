"""Celery in a trial of `task_trial`: Redis, the workers, and the application that they import."""

from __future__ import annotations

import importlib
import os
import subprocess
import sys
import time
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager, closing
from functools import lru_cache
from pathlib import Path

from bench.engines.servers import HOST, ServerError, Servers, run_tool
from bench.placement.task_trial import PRODUCERS, WORKERS, Enqueue, task
from cluster.local.ports import free_ports

REDIS_SETTINGS = {"bind": HOST, "appendonly": "yes", "appendfsync": "always", "save": ""}
WORKER_OPTIONS = ("--without-gossip", "--without-mingle", "--without-heartbeat")
FIRST_TASK_S = 1.0

app = importlib.import_module("celery").Celery("bench")  # Only its own environment has Celery.
app.conf.update(task_acks_late=True, task_ignore_result=True, broker_pool_limit=PRODUCERS)


@lru_cache
def _delay_first_task() -> None:
    """Keep this process busy once, so that the next tasks go to the other processes.

    The warm-up lasts until every process has run a task, so no measured task is delayed. Without
    the delay, a prefork worker may give all the short tasks to the same few children.
    """
    time.sleep(FIRST_TASK_S)


def _task(number: int, sent_ns: int) -> None:
    _delay_first_task()
    task(number, sent_ns)


celery_task = app.task(_task, name="task")


def start(servers: Servers, name: str, *command: object) -> None:
    """Start a program that ends with this process, even if that is killed."""
    wrapped = [sys.executable, "-m", "cluster.local.program", *command]
    servers.start(name, wrapped, stdin=subprocess.PIPE)


async def start_redis(servers: Servers) -> str:
    """Start Redis, check that it flushes before each answer, and return its URL."""
    tools, (port,) = servers.cache / "redis" / "bin", free_ports(1)
    settings = REDIS_SETTINGS | {"port": port, "dir": servers.directory}
    flags = [part for name, value in settings.items() for part in (f"--{name}", value)]
    start(servers, "redis", tools / "redis-server", *flags)
    url = f"redis://{HOST}:{port}/0"
    for name in ("appendonly", "appendfsync"):
        ask = (tools / "redis-cli", "-e", "-u", url, "config", "get", name)
        said = await servers.until_ready(lambda ask=ask: run_tool(*ask))
        if said.split() != [name, REDIS_SETTINGS[name]]:
            raise ServerError(f"Redis has another value of {name}: {said}")
    return url


@asynccontextmanager
async def started(variant: str, directory: Path, cache: Path) -> AsyncGenerator[Enqueue]:
    """The variant is Celery's pool: one "prefork" worker with children, or "solo" workers."""
    workers, slots = (1, WORKERS) if variant == "prefork" else (WORKERS, 1)
    with closing(Servers(directory, cache)) as servers:
        os.environ["CELERY_BROKER_URL"] = await start_redis(servers)
        for number in range(workers):
            command = [sys.executable, "-m", "celery", "--app", __name__, "worker", *WORKER_OPTIONS]
            options = f"--pool={variant}", f"--concurrency={slots}", f"--hostname={number}@bench"
            start(servers, f"celery-{number}", *command, *options)
        yield celery_task.delay
