"""Start, kill and pause the processes of a local group. They end with their parent."""

from __future__ import annotations

import asyncio
import ctypes
import os
import signal
import sys
import threading
from contextlib import suppress
from pathlib import Path
from types import TracebackType
from typing import TYPE_CHECKING, Self

if TYPE_CHECKING:
    from asyncio.subprocess import Process
    from collections.abc import Sequence

ROOT = Path(__file__).parents[2]
CLOSE_S = 15.0
"""How long a replica may take to shut down cleanly before it is killed."""
_PR_SET_PDEATHSIG = 1


def request_kill_with_parent() -> None:
    """Ask Linux for a SIGKILL when the parent exits. That also works in a pause or after `exec`."""
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)


def end_with_parent() -> None:
    """Exit as soon as the parent does. It holds our standard input open until then."""
    request_kill_with_parent()
    threading.Thread(target=_end_with_input, daemon=True).start()


def _end_with_input() -> None:
    os.read(0, 1)
    os._exit(1)


class Child:
    """A module that can be started repeatedly, with its output appended to one file."""

    def __init__(
        self, module: str, *arguments: str, log: Path, enter: Sequence[str] = (), **variables: str
    ) -> None:
        """`enter` is a prefix for the command, and `variables` are added to the environment."""
        self._command = [*enter, sys.executable, "-m", module, *arguments]
        self._environment = os.environ | variables
        self._process: Process | None = None
        self.log = log

    @property
    def pid(self) -> int:
        """The process ID. The child must have been started."""
        assert self._process is not None
        return self._process.pid

    @property
    def is_alive(self) -> bool:
        """Whether the process exists. A paused process counts."""
        return self._process is not None and self._process.returncode is None

    async def start(self, **variables: str) -> None:
        """Start the process, which must not be running. `variables` also stay for later starts."""
        assert not self.is_alive, "started twice"
        self._environment |= variables
        with self.log.open("ab") as log:
            self._process = await asyncio.create_subprocess_exec(
                *self._command,
                cwd=ROOT,
                env=self._environment,
                stdin=asyncio.subprocess.PIPE,  # The child detects our exit by end of file.
                stdout=log,
                stderr=log,
                start_new_session=True,  # Ctrl-C reaches only the parent.
            )

    def send(self, signal_number: signal.Signals) -> None:
        """Send a signal if the process exists."""
        if self.is_alive:
            assert self._process is not None
            with suppress(ProcessLookupError):
                self._process.send_signal(signal_number)

    async def ended(self) -> int:
        """Wait until the process exits. Return its exit code, or the negated signal number."""
        assert self._process is not None
        return await self._process.wait()

    async def kill(self) -> None:
        """Send SIGKILL, and wait until the process has exited."""
        self.send(signal.SIGKILL)
        if self._process is not None:
            await self._process.wait()

    async def close(self) -> None:
        """Send SIGTERM, and SIGKILL if the process has not exited after `CLOSE_S`."""
        self.send(signal.SIGTERM)
        self.send(signal.SIGCONT)
        try:
            async with asyncio.timeout(CLOSE_S):
                await self.ended()
        except TimeoutError:
            await self.kill()

    def last_words(self, lines: int = 15) -> str:
        """Return the last lines of the process's output."""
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
