"""Start, kill and pause the processes of a local group. They end with their parent."""

from __future__ import annotations

import asyncio
import os
import signal
import sys
from contextlib import suppress
from pathlib import Path
from types import TracebackType
from typing import TYPE_CHECKING, Self

if TYPE_CHECKING:
    from asyncio.subprocess import Process
    from collections.abc import Sequence

ROOT = Path(__file__).parents[2]
CLOSE_S = 15.0
"""Closing in good order takes a replica at most so long; then it is killed."""


class Child:
    """A module that can be started repeatedly, with its output appended to one file."""

    def __init__(
        self, module: str, *arguments: str, log: Path, enter: Sequence[str] = (), **variables: str
    ) -> None:
        """`enter`: words before the command. `variables` are added to the environment."""
        self._command = [*enter, sys.executable, "-m", module, *arguments]
        self._environment = os.environ | variables
        self._process: Process | None = None
        self.log = log

    @property
    def pid(self) -> int:
        """The process id; a child that was never started has none."""
        assert self._process is not None
        return self._process.pid

    @property
    def is_alive(self) -> bool:
        """Whether its process is there, stopped or not."""
        return self._process is not None and self._process.returncode is None

    async def start(self) -> None:
        """Start it. It must not be alive."""
        assert not self.is_alive, "started twice"
        with self.log.open("ab") as log:
            self._process = await asyncio.create_subprocess_exec(
                *self._command,
                cwd=ROOT,
                env=self._environment,
                stdin=asyncio.subprocess.PIPE,  # Never written: its end tells that we are gone.
                stdout=log,
                stderr=log,
                start_new_session=True,  # Ctrl-C is for us; what happens to them we decide.
            )

    def send(self, signal_number: signal.Signals) -> None:
        """Send a signal, if anybody is there to get it."""
        if self.is_alive:
            assert self._process is not None
            with suppress(ProcessLookupError):
                self._process.send_signal(signal_number)

    async def ended(self) -> int:
        """Wait for its end; return the exit code, or minus the signal."""
        assert self._process is not None
        return await self._process.wait()

    async def kill(self) -> None:
        """SIGKILL: no handler, no cleanup, no goodbye."""
        self.send(signal.SIGKILL)
        if self._process is not None:
            await self._process.wait()

    async def close(self) -> None:
        """SIGTERM, and SIGKILL if that is not heard."""
        self.send(signal.SIGTERM)
        self.send(signal.SIGCONT)
        try:
            async with asyncio.timeout(CLOSE_S):
                await self.ended()
        except TimeoutError:
            await self.kill()

    def last_words(self, lines: int = 15) -> str:
        """The end of what it wrote."""
        return "\n".join(self.log.read_text(errors="replace").splitlines()[-lines:])

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        await self.kill()
