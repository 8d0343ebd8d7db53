"""Start Fusee from a given source tree, as one process, a group of three, or a server's worker.

Everything goes through the public API and the `fusee` command, which every release keeps.
"""

from __future__ import annotations

import compileall
import io
import json
import os
import select
import signal
import subprocess
import sys
import sysconfig
import tarfile
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

import msgspec

from cluster.local.ports import free_ports

ROOT = Path(__file__).resolve().parents[2]
FUSEE_COMMAND = ("-c", "from fusee.cli.start import main; main()")
"""The arguments with which Python runs the `fusee` command of the tree on its path."""
REPLICAS = ("a", "b", "c")
TIMEOUT_S = 120.0
ATTEMPTS_MAX = 5
SETTLED_CORES, SETTLE_S_MAX = 0.2, 90.0
"""An engine parks its waiting runs in paced slices, which takes long on a slow machine."""


class BenchmarkError(Exception):
    """A measurement could not be made. The message says why."""


def _git(commit: str, *arguments: str) -> bytes:
    command = ["git", "-C", str(ROOT), *arguments]
    try:
        return subprocess.run(command, capture_output=True, check=True).stdout
    except (OSError, subprocess.CalledProcessError) as error:
        raise BenchmarkError(
            f"cannot read commit {commit} from git. Check its name, and run the benchmark in a "
            "clone with full history; `git fetch --unshallow` completes a shallow one"
        ) from error


def resolve_commit(commit: str) -> str:
    """Return the full ID of the commit that a branch, a tag or a short ID names."""
    name = f"{commit}^{{commit}}"
    return _git(commit, "rev-parse", "--verify", "--end-of-options", name).decode().strip()


def extract_commit(commit: str, directory: Path, *more: str) -> Path:
    """Unpack a commit's `fusee` package, and any further paths, into a directory. Return that."""
    with tarfile.open(fileobj=io.BytesIO(_git(commit, "archive", commit, "fusee", *more))) as files:
        files.extractall(directory, filter="data")
    return directory


def compile_c_module(tree: Path) -> None:
    """Build the module in C that release 0.6.0 has, since its users' installations do."""
    include = f"-I{sysconfig.get_path('include')}"
    for source in tree.glob("fusee/*/codec/_native.c"):
        command = ["cc", "-shared", "-fPIC", "-std=c23", "-O3", "-DNDEBUG", include, source]
        try:
            subprocess.run([*command, "-o", source.with_suffix(".abi3.so")], check=True)
        except (OSError, subprocess.CalledProcessError) as error:
            need = "a compiler for C23 named `cc`, and Python's headers"
            raise BenchmarkError(f"this baseline needs {need}: {error}") from error


def compile_tree(tree: Path) -> None:
    """Cache a tree's bytecode, so that no measured process spends time or memory on compiling."""
    compileall.compile_dir(tree / "fusee", quiet=2, workers=0)


def check_source(source: str, tree: Path) -> None:
    """Raise `BenchmarkError` if a process imported Fusee from another tree than the given one."""
    if Path(source) != tree.resolve():
        raise BenchmarkError(f"a process imported Fusee from {source}, not {tree}")


def _environment(tree: Path, python: str = sys.executable) -> dict[str, str]:
    """Return an environment that imports `fusee` from the tree and `bench` from this checkout.

    Another build of Python also gets this one's packages.
    """
    path = [str(tree.resolve()), str(ROOT)]
    if python != sys.executable:
        path.append(str(Path(msgspec.__file__).parents[1]))
    variables = {**os.environ, "PYTHONPATH": os.pathsep.join(path), "PYTHONSAFEPATH": "1"}
    variables.pop("PYTHONDONTWRITEBYTECODE", None)  # Each process would compile Fusee again.
    return variables


def group_addresses() -> dict[str, str]:
    """Return a free loopback address for each of three replicas."""
    ports = free_ports(len(REPLICAS))
    return {name: f"127.0.0.1:{port}" for name, port in zip(REPLICAS, ports, strict=True)}


def run_fusee(tree: Path, *arguments: str) -> None:
    """Run a tree's `fusee` command, and raise `BenchmarkError` if it fails."""
    command = [sys.executable, *FUSEE_COMMAND, *arguments]
    done = subprocess.run(
        command, env=_environment(tree), capture_output=True, text=True, check=False
    )
    if done.returncode:
        raise BenchmarkError(f"fusee {' '.join(arguments[:2])} failed: {done.stderr.strip()}")


def cluster_command(tree: Path, addresses: Mapping[str, str], *arguments: str) -> None:
    """Run `fusee cluster ...`, and retry while the replicas are still starting."""
    deadline = time.monotonic() + TIMEOUT_S / 2
    while True:
        try:
            return run_fusee(tree, "cluster", *arguments, "--seed", ",".join(addresses.values()))
        except BenchmarkError:
            if time.monotonic() > deadline:
                raise
        time.sleep(0.1)


class ChildProcess:
    """A Python process that imports Fusee from a tree, and exchanges lines of JSON with us."""

    def __init__(
        self,
        tree: Path,
        arguments: Sequence[str],
        log: Path,
        python: str = sys.executable,
        *,
        variables: Mapping[str, str] | None = None,
    ) -> None:
        self.name, self._log = log.stem, log
        self.timeout_s = TIMEOUT_S
        with log.open("ab") as errors:
            self._process = subprocess.Popen(
                [python, *arguments],
                env={**_environment(tree, python), **(variables or {})},
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=errors,
                bufsize=0,
                start_new_session=True,  # So that `close` can end the processes that it starts.
            )
        self.pid = self._process.pid

    def fileno(self) -> int:
        """Return the descriptor of the process's output, for `select`."""
        assert self._process.stdout is not None
        return self._process.stdout.fileno()

    def send(self, method: str, *args: object) -> None:
        """Send a request, without waiting for the result."""
        assert self._process.stdin is not None
        try:
            self._process.stdin.write(json.dumps([method, *args]).encode() + b"\n")
        except BrokenPipeError:
            raise self._failure("has exited") from None

    def receive(self) -> Any:
        """Wait for the next line of output, and return its value."""
        output = self._process.stdout
        assert output is not None
        if not select.select([output], [], [], self.timeout_s)[0]:
            raise self._failure(f"did not answer within {self.timeout_s:g} s")
        if not (line := output.readline()):
            raise self._failure("has exited")
        return json.loads(line)

    def call(self, method: str, *args: object) -> Any:
        """Send a request and return its result."""
        self.send(method, *args)
        return self.receive()

    def kill(self) -> None:
        """Send SIGKILL and return at once."""
        os.kill(self.pid, signal.SIGKILL)

    def close(self) -> None:
        """Kill the process with its children, and wait for it. Its data is scratch."""
        if self._process.returncode is None:
            with self._process, suppress(ProcessLookupError):
                os.killpg(self.pid, signal.SIGKILL)

    def _failure(self, what: str) -> BenchmarkError:
        tail = self._log.read_text(errors="replace").splitlines()[-15:]
        return BenchmarkError("\n".join([f"process {self.name} {what}", *tail]))


class Deployment:
    """A standalone engine, an initialised group, or a server with one worker.

    Call `start` and `close`. `variables` are added to the environment of each process.
    """

    def __init__(
        self,
        tree: Path,
        directory: Path,
        *,
        is_replicated: bool,
        has_server: bool = False,
        module: str = "bench.harness.worker",
        variables: Mapping[str, str] | None = None,
    ) -> None:
        self._tree, self._directory, self._module = tree.resolve(), directory, module
        self._addresses = group_addresses() if is_replicated else {}
        self._has_server, self._variables = has_server, variables
        self._server: ChildProcess | None = None
        self.workers: list[ChildProcess] = []

    def start(self, *init_options: str) -> None:
        """Start the processes and wait until each answers calls. After `close`, restart them."""
        names: Sequence[str] = list(self._addresses) or ["local"]
        is_new = not self.workers
        if self._has_server:
            command = [*FUSEE_COMMAND, "server", "--dir", str(self._directory / "server")]
            self._server = self._start_process("server", command)
        self.workers.clear()
        self.workers.extend(map(self._spawn, names))
        if self._addresses and is_new:
            cluster_command(self._tree, self._addresses, "init", *init_options)
        for worker in self.workers:
            check_source(worker.call("source"), self._tree)

    def primary(self) -> ChildProcess:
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

    def cores_used(self, seconds: float) -> float:
        """Watch the processes for some time, and return how many cores they used together."""

        def read() -> tuple[float, float]:
            return sum(worker.call("cpu_s") for worker in self.workers), time.monotonic()

        cpu_before, before = read()
        time.sleep(seconds)
        cpu_after, after = read()
        return (cpu_after - cpu_before) / (after - before)

    def settle(self, rest_s: float) -> None:
        """Rest, and then wait until work that lags, such as that of the run stores, has ended."""
        time.sleep(rest_s)
        deadline = time.monotonic() + SETTLE_S_MAX
        while self.cores_used(0.05) > SETTLED_CORES:
            if time.monotonic() > deadline:
                raise BenchmarkError(f"the engine is still busy {SETTLE_S_MAX:g} s after its load")

    def failover_ms(self, rest_s: float) -> float:
        """Kill the primary, and return the time until a survivor's `commit`. Then restart it."""
        primary = self.primary()
        survivors = [worker for worker in self.workers if worker is not primary]
        killed_at = time.clock_gettime(time.CLOCK_MONOTONIC)
        primary.kill()
        for survivor in survivors:
            survivor.send("commit")
        committed_at: float = min([survivor.receive() for survivor in survivors])
        self.restart(primary)
        self.settle(rest_s)
        return (committed_at - killed_at) * 1000

    def restart(self, worker: ChildProcess) -> None:
        """Replace a worker with a new process on its directory, and wait until that answers."""
        worker.close()
        self.workers[self.workers.index(worker)] = replacement = self._spawn(worker.name)
        replacement.call("primary")

    def close(self) -> None:
        """End all processes."""
        for worker in self.workers:
            worker.close()
        if self._server is not None:
            self._server.close()

    def _spawn(self, name: str) -> ChildProcess:
        group = [name, *map("=".join, self._addresses.items())] if self._addresses else []
        url = f"fusee+unix://{self._directory}/server/server.sock"
        target = url if self._has_server else str(self._directory / name)
        return self._start_process(name, ["-m", self._module, target, *group])

    def _start_process(self, name: str, arguments: Sequence[str]) -> ChildProcess:
        log = self._directory / f"{name}.log"
        return ChildProcess(self._tree, arguments, log, variables=self._variables)
