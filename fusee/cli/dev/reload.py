"""`fusee dev --reload`: run the workflows in a child process, and restart it when code changes.

When a file changes, the parent asks the child to stop, as Ctrl-C does, and then starts a new one.
If the child cannot load the code (exit code 2), the parent waits for the next change. If the child
exits for another reason, the parent exits with the same code.

Stop requests reach the child through a pipe (see `fusee.cli.stop_requests`), so it also shuts down
cleanly if the parent is killed. A child that does not stop is eventually killed, since code under
development may block the event loop. That loses no durable data.

watchfiles only reports the changes. Its own `run_process` cannot drain an engine: on Ctrl-C it
sends a second SIGINT, which interrupts running steps, and it kills the process after five seconds
whatever `--drain` says. It also does not report the exit code.
"""

import asyncio
import importlib
import importlib.util
import os
import signal
import sys
from collections.abc import AsyncIterator, Iterable, Sequence
from contextlib import suppress
from pathlib import Path
lazy from asyncio.subprocess import Process

import click

from fusee.cli.app_loader import split_target
from fusee.cli.exit_codes import CommandFailed, ExitCode

type Changes = AsyncIterator[set[tuple[object, str]]]

KILL_AFTER_S = 5.0
"""The time that the child gets, beyond the longest normal shutdown, before it is killed."""
KILL_REQUESTS = 3
"""After this many stop requests, the child is killed at once."""
_STOP_MESSAGES = ("stopping", "interrupting running steps; one more Ctrl-C kills the process")
_DEBOUNCE_MS = 300
_NAMES_MAX = 3


def run_reloading(arguments: Sequence[str], target: str, drain_s: float) -> int:
    """Run `fusee dev` with these arguments, again after each change; return its exit code."""
    try:
        watchfiles = importlib.import_module("watchfiles")
    except ImportError as error:
        text = f"--reload needs another package ({error}): install Fusee's extra `reload`"
        raise CommandFailed(ExitCode.USAGE, text) from error
    places = watched_directories(target)

    async def main() -> int:
        changes = watchfiles.awatch(
            *places,
            watch_filter=watchfiles.PythonFilter(),
            debounce=_DEBOUNCE_MS,
            ignore_permission_denied=True,
        )
        kill_after_s = 1.5 * drain_s + KILL_AFTER_S
        return await _Reloader([*arguments, target], places, changes, kill_after_s).run()

    return asyncio.run(main())


def watched_directories(target: str) -> list[Path]:
    """Return the directories to watch: the working directory and the module's directory."""
    here = Path.cwd()
    name = split_target(target)[0].partition(".")[0]
    spec = None
    with suppress(ImportError, ValueError):
        spec = importlib.util.find_spec(name)
    found = list(spec.submodule_search_locations or ()) if spec is not None else []
    if spec is not None and not found and spec.has_location and spec.origin is not None:
        found = [os.path.dirname(spec.origin)]
    places = [Path(place).resolve() for place in found]
    return [here, *(p for p in places if not p.is_relative_to(here) and p.is_dir())]


class _Reloader:
    """The parent's state: the file watcher, the current child and the count of stop requests."""

    def __init__(
        self, arguments: list[str], places: list[Path], changes: Changes, kill_after_s: float
    ) -> None:
        self._arguments = arguments
        self._places = places
        self._changes = changes
        self._kill_after_s = kill_after_s
        self._child: _Child | None = None
        self._has_changed = False
        self._requests = 0
        self._wakeup = asyncio.Event()
        self._failure: BaseException | None = None

    async def run(self) -> int:
        """Restart the child after each change, until a stop request or until it exits by itself."""
        loop = asyncio.get_running_loop()
        for number in (signal.SIGINT, signal.SIGTERM):
            loop.add_signal_handler(number, self._on_request)
        _say(f"watching {', '.join(map(str, self._places))} (pid {os.getpid()})")
        watching = loop.create_task(self._watch())
        try:
            while True:
                code = await self._run_child()
                if self._failure is not None:
                    text = f"watching {self._places[0]} failed: {self._failure}"
                    raise CommandFailed(ExitCode.FAILED, text)
                if self._requests:
                    return code
                if not self._has_changed:
                    if code != ExitCode.USAGE:
                        return code
                    _say("waiting for a change")
                    await self._wakeup.wait()
                    if self._requests:
                        return ExitCode.OK
        finally:
            watching.cancel()
            await asyncio.wait([watching])

    async def _run_child(self) -> int:
        """Start a child, wait until it exits, and return its exit code."""
        self._has_changed = False
        self._wakeup.clear()
        child = self._child = await _Child.start(self._arguments, self._kill_after_s)
        self._act()
        try:
            return await child.ended()
        finally:
            self._child = None

    def _act(self) -> None:
        """Pass pending stop requests and file changes on to the child."""
        if self._child is None:
            return
        if self._requests >= KILL_REQUESTS:
            self._child.kill()
        if self._requests or self._has_changed:
            self._child.ask(max(1, self._requests))

    # ------------------------------------------------------------ events

    def _on_request(self) -> None:
        self._requests += 1
        if self._child is not None and self._requests < KILL_REQUESTS:
            _say(_STOP_MESSAGES[self._requests - 1])
        self._wakeup.set()
        self._act()

    async def _watch(self) -> None:
        try:
            async for found in self._changes:
                _say(f"{_named(path for _, path in found)} changed")
                self._has_changed = True
                self._wakeup.set()
                self._act()
        except Exception as error:
            self._failure = error
            self._on_request()


class _Child:
    """The process that runs the workflows."""

    def __init__(self, process: Process, pipe_fd: int, kill_after_s: float) -> None:
        self._process = process
        self._pipe_fd = pipe_fd
        self._kill_after_s = kill_after_s
        self._asked = 0
        self._timer: asyncio.TimerHandle | None = None

    @classmethod
    async def start(cls, arguments: Sequence[str], kill_after_s: float) -> _Child:
        """Start the child. It inherits the standard streams."""
        reader, writer = os.pipe()
        try:
            process = await asyncio.create_subprocess_exec(
                *(sys.executable, "-m", "fusee.cli", "dev", "--stop-fd", str(reader), *arguments),
                pass_fds=(reader,),
            )
        except BaseException:
            os.close(writer)
            raise
        finally:
            os.close(reader)
        return cls(process, writer, kill_after_s)

    def ask(self, requests: int) -> None:
        """Raise the child's count of stop requests to `requests`, and start the kill timer."""
        if self._timer is None:
            loop = asyncio.get_running_loop()
            self._timer = loop.call_later(self._kill_after_s, self.kill)
        missing = requests - self._asked
        if missing > 0:
            self._asked = requests
            with suppress(BrokenPipeError):
                os.write(self._pipe_fd, bytes(missing))

    def kill(self) -> None:
        """Kill the child at once, as a crash would."""
        if self._process.returncode is None:
            text = "did not stop and is killed; steps without a recorded result will run again"
            _say(f"pid {self._process.pid} {text}")
            self._process.kill()

    async def ended(self) -> int:
        """Wait until the child exits. Return its exit code, or 128 plus the signal's number."""
        code = await self._process.wait()
        if self._timer is not None:
            self._timer.cancel()
        os.close(self._pipe_fd)
        return code if code >= 0 else 128 - code


def _named(paths: Iterable[str]) -> str:
    names = sorted({os.path.relpath(path) for path in paths})
    more = f" and {len(names) - _NAMES_MAX} more" if len(names) > _NAMES_MAX else ""
    return ", ".join(names[:_NAMES_MAX]) + more


def _say(text: str) -> None:
    click.echo(f"reload: {text}", err=True)
