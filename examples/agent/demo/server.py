"""The application's process, and a client that uses its routes as the page does."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any

HOST = "127.0.0.1"
ROOT = Path(__file__).parents[3]
RETRY_S = 0.1
SILENCE_S_MAX = 120.0
"""An idle stream sends a comment every 15 s, so this only ends a hang."""


class DemoError(Exception):
    """The demo cannot go on. The message says why."""


class Server:
    """uvicorn with the application, in a directory that outlives each process."""

    def __init__(self, directory: Path, port: int, settings: dict[str, str]) -> None:
        self.directory, self.port = directory, port
        # The user's own settings of Fusee could point the demo at a real group.
        inherited = {k: v for k, v in os.environ.items() if not k.startswith("FUSEE_")}
        self._environment = inherited | settings
        self._lock = threading.Lock()
        self._process = self._start()

    def _start(self) -> subprocess.Popen[bytes]:
        command = [sys.executable, "-m", "uvicorn", "examples.agent.app:app", f"--app-dir={ROOT}"]
        command += [f"--host={HOST}", f"--port={self.port}", "--log-level=warning"]
        return subprocess.Popen(
            command, cwd=self.directory, env=self._environment, stdin=subprocess.DEVNULL
        )

    def kill_and_restart(self) -> None:
        """Send SIGKILL, and start a new process on the same directory."""
        with self._lock:
            killed = self._process
            killed.kill()
            killed.wait()
            self._process = self._start()
            print(f"\n  kill -9 {killed.pid}; process {self._process.pid} takes over\n", flush=True)

    def close(self) -> None:
        with self._lock:
            self._process.kill()
            self._process.wait()

    def put(self, path: str, **body: object) -> None:
        """Send a request until the server has answered it."""
        for connection in self._connections():
            with closing(connection), suppress(OSError, HTTPException):
                headers = {"Content-Type": "application/json"}
                connection.request("PUT", path, json.dumps(body), headers)
                if (status := connection.getresponse().status) == 204:
                    return
                if status != 503:
                    raise DemoError(f"PUT {path} got status {status}")

    def follow(self, path: str) -> Iterator[tuple[str, dict[str, Any]]]:
        """Yield the kind and the data of each server-sent event, across lost connections."""
        headers: dict[str, str] = {}
        for connection in self._connections():
            with closing(connection), suppress(ConnectionError, HTTPException):
                connection.request("GET", path, headers=headers)
                response = connection.getresponse()
                if response.status not in (200, 503):
                    raise DemoError(f"the chat has ended: GET {path} got status {response.status}")
                fields: dict[str, str] = {}
                for line in response:
                    if line != b"\n":
                        name, _, value = line.decode(errors="replace").partition(": ")
                        fields[name] = value.removesuffix("\n")
                        continue
                    if "id" in fields:
                        headers["Last-Event-ID"] = fields["id"]
                    if "event" in fields:
                        yield fields["event"], json.loads(fields["data"])
                    fields = {}

    def _connections(self) -> Iterator[HTTPConnection]:
        """Yield one connection for each attempt, unless the process has ended by itself."""
        while True:
            with self._lock:
                if (code := self._process.poll()) is not None:
                    raise DemoError(f"the server has ended with exit code {code}")
            yield HTTPConnection(HOST, self.port, timeout=SILENCE_S_MAX)
            time.sleep(RETRY_S)
