"""The process of an SDK's interpreter, which answers requests on its standard input and output."""

from __future__ import annotations

import json
import os
import select
import subprocess
import sys
import time
from pathlib import Path
from typing import TYPE_CHECKING, Any, BinaryIO

from fusee.io.disk.directory import find_holder

if TYPE_CHECKING:
    from collections.abc import Sequence

    from conformance.scenario import Json

PYTHON = (sys.executable, "-m", "conformance.python")
"""The command of the Python SDK's interpreter."""
PATIENCE_S = 120.0
"""How long the suite waits for any progress. It only ends a hang."""
POLL_S = 0.01
_READ_BYTES = 1 << 20
_REQUESTS_MAX = 100
"""So many requests fit into a pipe, so neither side waits for the other while it writes."""


class Difference(Exception):
    """An SDK has not done what a scenario expects."""


class NoAnswer(Difference):
    """The interpreter has not answered a request."""

    def __init__(self, request: Json) -> None:
        super().__init__(f"the interpreter does not answer the call {request['call']}")
        self.request = request


class InterpreterProcess:
    """One life of an interpreter, with its engine open on a directory or the URL of a server."""

    def __init__(
        self,
        command: Sequence[str],
        place: Path | str,
        fields: Json,
        errors: BinaryIO | None = None,
    ) -> None:
        """`fields` are the other fields of the request `open`. `errors` gets standard error."""
        self._place = place
        self._partial_line = b""
        self._process = subprocess.Popen(
            command,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=errors,
            cwd=Path(__file__).parent.parent if command == PYTHON else None,
        )
        self.pid = self._process.pid
        try:
            (error,) = self.ask([{"call": "open", "dir": str(place), **fields}])
            if error is not None:
                raise Difference(f"the interpreter cannot open its engine: {error}")
        except BaseException:
            self.kill()
            raise

    def ask(self, requests: list[Json]) -> list[Any]:
        """Send requests, which the interpreter executes side by side, and return their answers."""
        stdin = self._process.stdin
        assert stdin is not None
        answers: dict[int, Any] = {}
        numbered = list(enumerate(requests))
        for first in range(0, len(numbered), _REQUESTS_MAX):
            part = numbered[first : first + _REQUESTS_MAX]
            stdin.write("".join(json.dumps(pair) + "\n" for pair in part).encode())
            stdin.flush()
            while len(answers) < first + len(part):
                if (lines := self._read_lines()) is None:
                    raise NoAnswer(next(request for n, request in part if n not in answers))
                answers.update(map(json.loads, lines))
        return [answers[number] for number in range(len(requests))]

    def _read_lines(self) -> list[bytes] | None:
        """Return the next whole lines, or None if the interpreter stays silent."""
        stdout = self._process.stdout
        assert stdout is not None
        if not select.select([stdout], [], [], PATIENCE_S)[0]:
            return None
        if not (data := os.read(stdout.fileno(), _READ_BYTES)):
            raise Difference(f"the interpreter has exited with code {self._process.wait()}")
        *lines, self._partial_line = (self._partial_line + data).split(b"\n")
        return lines

    def kill(self) -> None:
        """Send SIGKILL, and wait until a host has noticed that and released the directory."""
        with self._process:
            self._process.kill()
        deadline = time.monotonic() + PATIENCE_S
        while isinstance(self._place, Path) and find_holder(self._place) is not None:
            if time.monotonic() > deadline:
                raise Difference("the host has outlived its program")
            time.sleep(POLL_S)
