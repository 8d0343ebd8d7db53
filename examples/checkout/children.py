"""The demo's other processes. None of them outlives the demo, however it ends."""

from __future__ import annotations

import asyncio
import os
import signal
import sys
from asyncio.subprocess import PIPE, Process
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING

from examples.checkout.payment_client import URL_VARIABLE

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator

ROOT = Path(__file__).parents[2]


@asynccontextmanager
async def child(module: str, *args: str, payments: str = "") -> AsyncGenerator[Process]:
    """Run a module of this package as a child process, and kill it when the block ends."""
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        "-m",
        f"examples.checkout.{module}",
        *args,
        cwd=ROOT,
        env=os.environ | {URL_VARIABLE: payments},
        stdin=PIPE,  # Kept open. The child detects our exit by end of file.
        stdout=PIPE,
        start_new_session=True,  # Ctrl-C reaches only the parent, which stops its children.
    )
    try:
        yield process
    finally:
        kill(process)
        await process.wait()


def kill(process: Process) -> None:
    """Send SIGKILL, which gives the process no chance to clean up."""
    with suppress(ProcessLookupError):
        process.send_signal(signal.SIGKILL)
