"""The application that the tests of `fusee run --workers` run."""

from __future__ import annotations

import ctypes
import os
import time
from pathlib import Path

from fusee import Context, workflow
from tests.support.waiting import wait_until


def wait_for_file(path: str) -> int:
    with Path(f"{path}.calls").open("a") as calls:
        calls.write("called\n")
    wait_until(lambda: os.path.exists(path))
    return os.getpid()


async def block(path: str) -> int:
    if path.endswith("gil"):
        ctypes.PyDLL(None).sleep(600)  # A call through `PyDLL` keeps the GIL.
    time.sleep(600)  # noqa: ASYNC251
    return 0


@workflow
async def job(ctx: Context, path: str) -> int:
    """Return the ID of the worker's process, once the file exists."""
    if path.startswith("block"):
        return await ctx.step(block, path)
    return await ctx.step(wait_for_file, path)


if os.path.exists(os.environ.get("BROKEN_IF_EXISTS", "")):
    raise RuntimeError("this release is broken")
