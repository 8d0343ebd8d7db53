"""Django's tasks in a trial of `task_trial`: PostgreSQL, and one command `fusee_tasks`."""

import importlib
import os
import subprocess
import sys
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager, closing
from pathlib import Path

from bench.engines.servers import Servers, run_tool, start_postgresql
from bench.placement.task_trial import Enqueue

SITE = "bench.placement.django_site"


@asynccontextmanager
async def started(variant: str, directory: Path, cache: Path) -> AsyncGenerator[Enqueue]:
    """Each producer thread has its own connection, and commits one task at a time."""
    with closing(Servers(directory, cache)) as servers:
        url, _ = await start_postgresql(servers)
        os.environ.update(
            DJANGO_SETTINGS_MODULE=f"{SITE}.settings", BENCH_DATABASE=url, BENCH_DIR=str(directory)
        )
        manage = sys.executable, "-m", "django"
        await run_tool(*manage, "migrate")
        command = [sys.executable, "-m", "cluster.local.program", *manage, "fusee_tasks"]
        servers.start("fusee_tasks", command, stdin=subprocess.PIPE)
        importlib.import_module("django").setup()
        yield importlib.import_module(f"{SITE}.tasks").note.enqueue
