"""Start Fusee from a given source tree, as one worker process or as a group of three.

Everything goes through the public API and the `fusee` command, which every release keeps.
"""

from __future__ import annotations

import io
import json
import os
import select
import subprocess
import sys
import tarfile
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from cluster.local.ports import free_ports

ROOT = Path(__file__).resolve().parents[1]
RELEASE = "1aa9035"
REPLICAS = ("a", "b", "c")
TIMEOUT_S = 120.0
ATTEMPTS_MAX = 5


class BenchmarkError(Exception):
    """A measurement could not be made. The message says why."""


def extract_release(directory: Path) -> Path:
    """Unpack the release's `fusee` package from git history into a directory, and return that."""
    command = ["git", "-C", str(ROOT), "archive", RELEASE, "fusee"]
    try:
        archive = subprocess.run(command, capture_output=True, check=True).stdout
    except (OSError, subprocess.CalledProcessError) as error:
        raise BenchmarkError(
            f"cannot read the release (commit {RELEASE}) from git. Run the benchmark in a clone "
            "with full history; `git fetch --unshallow` completes a shallow one"
        ) from error
    with tarfile.open(fileobj=io.BytesIO(archive)) as files:
        files.extractall(directory, filter="data")
    return directory


def _environment(tree: Path) -> dict[str, str]:
    """Return an environment that imports `fusee` from the tree and `bench` from this checkout."""
    variables = {**os.environ, "PYTHONPATH": f"{tree}{os.pathsep}{ROOT}", "PYTHONSAFEPATH": "1"}
    variables.pop("PYTHONDONTWRITEBYTECODE", None)  # Each process would compile Fusee again.
    return variables


def group_addresses() -> dict[str, str]:
    """Return a free loopback address for each of three replicas."""
    ports = free_ports(len(REPLICAS))
    return {name: f"127.0.0.1:{port}" for name, port in zip(REPLICAS, ports, strict=True)}


def cluster_command(tree: Path, addresses: Mapping[str, str], *arguments: str) -> None:
    """Run `fusee cluster ...`, and retry while the replicas are still starting."""
    program = "from fusee.cli.start import main; main()"
    seeds = ",".join(addresses.values())
    command = [sys.executable, "-c", program, "cluster", *arguments, "--seed", seeds]
    deadline = time.monotonic() + TIMEOUT_S / 2
    while True:
        done = subprocess.run(
            command, env=_environment(tree), capture_output=True, text=True, check=False
        )
        if done.returncode == 0:
            return
        if time.monotonic() > deadline:
            raise BenchmarkError(f"fusee cluster {arguments[0]} failed: {done.stderr.strip()}")
        time.sleep(0.1)


class WorkerProcess:
    """A child process that runs `bench.worker`."""

    def __init__(
        self, tree: Path, directory: Path, name: str, addresses: Mapping[str, str]
    ) -> None:
        self.name, self._log = name, directory / f"{name}.log"
        group = [name, *map("=".join, addresses.items())] if addresses else []
        with self._log.open("ab") as log:
            self._process = subprocess.Popen(
                [sys.executable, "-m", "bench.worker", str(directory / name), *group],
                env=_environment(tree),
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                bufsize=0,
            )
        self.pid = self._process.pid

    def send(self, method: str, *args: object) -> None:
        """Ask the worker to call one of its methods, without waiting for the result."""
        assert self._process.stdin is not None
        try:
            self._process.stdin.write(json.dumps([method, *args]).encode() + b"\n")
        except BrokenPipeError:
            raise self._failure("has exited") from None

    def receive(self) -> Any:
        """Wait for the result of the last request."""
        output = self._process.stdout
        assert output is not None
        if not select.select([output], [], [], TIMEOUT_S)[0]:
            raise self._failure(f"did not answer within {TIMEOUT_S:g} s")
        if not (line := output.readline()):
            raise self._failure("has exited")
        return json.loads(line)

    def call(self, method: str, *args: object) -> Any:
        """Call one of the worker's methods and return its result."""
        self.send(method, *args)
        return self.receive()

    def kill(self) -> None:
        """Send SIGKILL and return at once."""
        self._process.kill()

    def close(self) -> None:
        """Kill the process and wait for it. Its data is scratch, so it need not close cleanly."""
        with self._process:
            self._process.kill()

    def _failure(self, what: str) -> BenchmarkError:
        tail = self._log.read_text(errors="replace").splitlines()[-15:]
        return BenchmarkError("\n".join([f"worker {self.name} {what}", *tail]))


class Deployment:
    """A standalone engine or an initialised group, on new directories. Call `start` and `close`."""

    def __init__(self, tree: Path, directory: Path, *, is_replicated: bool) -> None:
        self._tree, self._directory = tree.resolve(), directory
        self._addresses = group_addresses() if is_replicated else {}
        self.workers: list[WorkerProcess] = []

    def start(self) -> None:
        """Start the processes and wait until each answers calls."""
        names: Sequence[str] = list(self._addresses) or ["local"]
        self.workers.extend(map(self._spawn, names))
        if self._addresses:
            cluster_command(self._tree, self._addresses, "init")
        for worker in self.workers:
            if (source := worker.call("source")) != str(self._tree):
                raise BenchmarkError(f"a worker imported Fusee from {source}, not {self._tree}")

    def primary(self) -> WorkerProcess:
        """Return the worker in which steps run now."""
        pid = self.workers[0].call("primary")
        return next(worker for worker in self.workers if worker.pid == pid)

    def measure(self, method: str, *args: object) -> float:
        """Run a measurement on the primary, and repeat it if the primary changes meanwhile."""
        for _ in range(ATTEMPTS_MAX):
            if (value := self.primary().call(method, *args)) is not None:
                return float(value)
        raise BenchmarkError(
            f"in {ATTEMPTS_MAX} attempts, steps ran twice or on another replica; "
            "measure on a quieter machine"
        )

    def restart(self, worker: WorkerProcess) -> None:
        """Replace a worker with a new process on its directory, and wait until that answers."""
        worker.close()
        self.workers[self.workers.index(worker)] = replacement = self._spawn(worker.name)
        replacement.call("primary")

    def close(self) -> None:
        """End all processes."""
        for worker in self.workers:
            worker.close()

    def _spawn(self, name: str) -> WorkerProcess:
        return WorkerProcess(self._tree, self._directory, name, self._addresses)
