"""Start the worker processes of `fusee run --workers`, restart them, and stop them.

The supervisor and each worker share a socket pair:

1. The worker imports the application and sends one byte.
2. The supervisor answers with one byte once the server is open, and the worker connects.
3. Each further byte from the supervisor is a request to stop (see `StopRequests`).
4. A thread of the worker sends a byte every second. A worker whose loop is blocked exits by itself,
   but it cannot if the blocking code keeps the GIL. The supervisor then misses these bytes.

The first worker starts alone and before the server. An application that cannot be loaded therefore
prints one error, and the command fails before it touches the directory or reports readiness.
"""

import asyncio
import ctypes
import faulthandler
import os
import signal
import socket
import sys
import threading
from collections.abc import Mapping, Sequence
from contextlib import suppress
lazy from asyncio.subprocess import Process

from fusee.base.durations import seconds
from fusee.base.logging import logger
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.io.host.environment import ThreadPeriodicCheck
from fusee.runtime.loop_sampler import is_debugged
from fusee.step_worker.renewer import supervisor_fds
lazy from fusee.runtime.config import EngineConfig

LOGGER = logger("fusee")
FD_OPTION = "--supervisor-fd"
RESTART_S_MIN = 0.1
RESTART_S_MAX = 30.0
STABLE_S = 60.0
"""A worker that has lived this long is restarted with the shortest delay again."""
INTERRUPT_S = 3.0
"""How long workers may take to exit after a second request to stop."""
EXIT_AFTER_S = 15.0
"""The `worker.exit_after` of `fusee run`, unless that is set."""
SIGN_S = 1.0
"""How often a worker sends a sign of life."""
_ALIVE, _DEBUGGED = b".", b"d"
_PR_SET_PDEATHSIG = 1


def exit_after_s(config: EngineConfig) -> float:
    """Return for how long the loop of a worker of `fusee run` may be blocked."""
    return EXIT_AFTER_S if config.worker.exit_after is None else seconds(config.worker.exit_after)


def restart_delay_s(previous_s: float, lived_s: float) -> float:
    """Return how long to wait before a restart. `previous_s` is 0 before the first one."""
    if lived_s >= STABLE_S:
        return RESTART_S_MIN
    return min(max(2 * previous_s, RESTART_S_MIN), RESTART_S_MAX)


def end_with_supervisor() -> None:
    """In a worker, have Linux kill this process when the supervisor dies, even if it hangs.

    On other systems, the worker notices that its socket has closed, and stops in order.
    """
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)


def take_socket(fd: int) -> int:
    """In a worker, move the socket to a descriptor that no child inherits, and return that."""
    moved = os.dup(fd)
    with open(os.devnull, "rb") as nothing:
        os.dup2(nothing.fileno(), fd, inheritable=fd == 0)
    return moved


def wait_for_supervisor(fd: int) -> bool:
    """In a worker, report that the application is loaded. Return whether to connect now."""
    try:
        os.write(fd, b"1")
        return bool(os.read(fd, 1))
    except OSError:
        return False


def send_signs_of_life(fd: int) -> None:
    """In a worker, keep telling the supervisor that threads run. Call it on the main thread."""
    main = threading.get_ident()

    def send() -> None:
        with suppress(OSError):  # The supervisor has ended, or is paused.
            os.write(fd, _DEBUGGED if is_debugged(main) else _ALIVE)

    if signal.getsignal(signal.SIGALRM) is signal.SIG_DFL:
        # This handler needs no GIL. It prints the stacks, and the signal then ends the process.
        faulthandler.register(signal.SIGALRM, chain=True)
    supervisor_fds.append(fd)  # A pooled step that keeps the GIL is no hang (RP-31).
    ThreadPeriodicCheck(send, SIGN_S, "fusee-signs-of-life")


class _Worker:
    """One running process, and the supervisor's end of its socket pair."""

    def __init__(self, process: Process, channel: socket.socket) -> None:
        self.process = process
        self.channel = channel
        self.is_released = False
        """It has been told to connect."""

    async def has_loaded(self) -> bool:
        """Wait until the process has loaded the application, or has exited."""
        try:
            return bool(await asyncio.get_running_loop().sock_recv(self.channel, 1))
        except OSError:
            return False

    async def falls_silent(self, silent_s: float) -> bool:
        """Wait until the process exits or stops sending signs of life; return whether it stopped.

        A debugger may pause all threads, so a process that has one may be silent. Waits are counted
        instead of time, because the supervisor may be suspended together with its workers.

        It reads only between the waits, because a read that a timeout cancels may lose its bytes.
        """
        exited, missed, last = asyncio.create_task(self.process.wait()), 0, _ALIVE
        try:
            while missed * SIGN_S < silent_s:
                await asyncio.wait((exited,), timeout=SIGN_S)
                try:
                    last, missed = self.channel.recv(4096)[-1:], 0
                except BlockingIOError:
                    missed += last != _DEBUGGED
                except OSError:
                    return False
                if exited.done() or not last:
                    return False
            return True
        finally:
            exited.cancel()

    def send(self) -> None:
        with suppress(OSError):  # The process has exited.
            self.channel.send(b"1")

    def kill(self) -> None:
        with suppress(ProcessLookupError):
            self.process.kill()


class Supervisor:
    """Keeps one process running for each environment. Use it on the main thread's loop.

    Linux sends the signal of `end_with_supervisor` when the thread that started the process ends.
    """

    def __init__(
        self,
        command: Sequence[str],
        environments: Sequence[Mapping[str, str]],
        stop_s: float,
        silent_s: float,
    ) -> None:
        """A worker is killed if it takes `stop_s` to stop, or shows no life for `silent_s`."""
        self._silent_s = silent_s
        self._command = command
        self._environments = environments
        self._stop_s = stop_s
        self._workers: dict[int, _Worker] = {}
        self._tasks: list[asyncio.Task[None]] = []

    async def load(self) -> int:
        """Start the first worker. Return 0 once it has loaded the application, or an exit code."""
        try:
            first = await self._spawn(1)
        except OSError as error:
            raise CommandFailed(ExitCode.FAILED, f"cannot start a worker: {error}") from None
        if await first.has_loaded():
            return 0
        code = await first.process.wait()
        if code <= 0:
            text = f"the first worker {_ending(code)} while it loaded the application"
            raise CommandFailed(ExitCode.FAILED, text)
        return code

    def start(self) -> None:
        """Let the first worker connect, start the others, and restart any that exits."""
        numbers = range(1, len(self._environments) + 1)
        self._tasks = [asyncio.create_task(self._keep_running(number)) for number in numbers]

    def interrupt(self) -> None:
        """Make the workers that are stopping interrupt their steps."""
        for worker in self._workers.values():
            worker.send()
        asyncio.get_running_loop().call_later(INTERRUPT_S, self._kill_remaining)

    async def stop(self) -> None:
        """Ask all workers to stop, kill those that take too long, and wait until all have ended."""
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        for worker in self._workers.values():
            if worker.is_released:
                worker.send()
            else:
                worker.kill()  # It has no shards, and may be in a long import.
        timer = asyncio.get_running_loop().call_later(self._stop_s, self._kill_remaining)
        for worker in self._workers.values():
            await worker.process.wait()
            worker.channel.close()
        timer.cancel()

    def _kill_remaining(self) -> None:
        for number, worker in self._workers.items():
            if worker.process.returncode is None:
                LOGGER.diagnose(
                    "worker-restarted", "worker %d has not stopped in time, and is killed", number
                )
                worker.kill()

    async def _spawn(self, number: int) -> _Worker:
        ours, theirs = socket.socketpair()
        with theirs:
            try:
                # With `pass_fds`, uvloop would call `setuid`, which a hardened service forbids.
                process = await asyncio.create_subprocess_exec(
                    *self._command,
                    f"{FD_OPTION}=0",
                    env=self._environments[number - 1],
                    stdin=theirs.fileno(),
                )
            except BaseException:
                ours.close()
                raise
        ours.setblocking(False)
        worker = self._workers[number] = _Worker(process, ours)
        return worker

    async def _keep_running(self, number: int) -> None:
        loop = asyncio.get_running_loop()
        delay_s = 0.0
        while True:
            began_s = loop.time()
            ending = await self._run_once(number)
            delay_s = restart_delay_s(delay_s, loop.time() - began_s)
            LOGGER.diagnose(
                "worker-restarted", "worker %d %s; it restarts in %g s", number, ending, delay_s
            )
            await asyncio.sleep(delay_s)

    async def _run_once(self, number: int) -> str:
        """Run a worker until it exits, and return how it ended."""
        worker = self._workers.get(number)  # Only the first worker exists already.
        is_loaded = worker is not None
        if worker is None:
            try:
                worker = await self._spawn(number)
            except OSError as error:
                return f"could not be started ({error})"
        if is_loaded or await worker.has_loaded():
            worker.is_released = True
            worker.send()
            if await worker.falls_silent(self._silent_s):
                await self._end_hung(number, worker)
        code = await worker.process.wait()
        del self._workers[number]
        worker.channel.close()
        return f"(pid {worker.process.pid}) {_ending(code)}"

    async def _end_hung(self, number: int, worker: _Worker) -> None:
        LOGGER.error(
            "worker %d has run no Python code for %g s, and is ended: it is paused, or native code"
            " keeps the GIL. Its stacks follow if it can print them",
            number,
            self._silent_s,
        )
        with suppress(ProcessLookupError, TimeoutError):
            worker.process.send_signal(signal.SIGALRM)
            await asyncio.wait_for(worker.process.wait(), SIGN_S)
        worker.kill()


def _ending(code: int) -> str:
    return f"was killed by signal {-code}" if code < 0 else f"exited with code {code}"
