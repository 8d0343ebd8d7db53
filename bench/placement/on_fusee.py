"""Fusee in a trial of `task_trial`: a server, its workers, and a client. A task is a run."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from pathlib import Path

from bench.placement.measures import WORKER
from bench.placement.task_trial import WORKERS, Enqueue
from bench.placement.workflows import POOL, one_task
from bench.server.site import open_site


@asynccontextmanager
async def started(variant: str, directory: Path, cache: Path) -> AsyncGenerator[Enqueue]:
    """The variant "served" sends each run's step to the pool, and "unpooled" does not."""
    pool = POOL if variant == "served" else None
    async with open_site(directory, WORKERS, program=WORKER) as site:
        start = site.client.sync.start
        yield lambda number, sent_ns: start(one_task, f"task-{number}", pool, number, sent_ns)
