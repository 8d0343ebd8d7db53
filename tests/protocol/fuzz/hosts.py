"""Real hosts that start quickly, because each is a fork of a process that has imported Fusee."""

import gc
import json
import logging
import os
import pkgutil
import select
import signal
import sys
import time
import traceback
from contextlib import suppress
from importlib import import_module

from fusee.host.session import serve

_PACKAGES = "host embed runtime client engine executor store sdk record web.api"
_LOOK_S = 1.0
"""How often the fuzzer reads the log of a silent host."""
_RECURSION_LIMIT = sys.getrecursionlimit()


class Fault(Exception):
    """The host has done something that no line may cause."""


def preload():
    """Import what a host would import late. This process must have no thread."""
    for package in map(import_module, (f"fusee.{name}" for name in _PACKAGES.split())):
        for module in pkgutil.walk_packages(package.__path__, f"{package.__name__}."):
            import_module(module.name)
    sys.setrecursionlimit(3 * _RECURSION_LIMIT)  # A host may send a deep value back.
    gc.freeze()


class Host:
    """One host, whose working directory and log are in `folder`."""

    def __init__(self, folder, hang_s):
        self._hang_s, self._log = hang_s, folder / "host.log"
        (its_input, self._output), (self._input, its_output) = os.pipe(), os.pipe()
        sys.stdout.flush()
        self._pid = os.fork()
        if self._pid == 0:
            self._become_host(folder, its_input, its_output)
        os.close(its_input)
        os.close(its_output)
        os.set_blocking(self._output, False)
        self._unsent, self._unread = bytearray(), bytearray()
        self.transcript = []

    def _become_host(self, folder, its_input, its_output):
        try:
            os.close(self._input)
            os.close(self._output)
            os.dup2(its_input, 0)
            os.dup2(its_output, 1)
            os.dup2(os.open(self._log, os.O_WRONLY | os.O_CREAT | os.O_APPEND), 2)
            os.chdir(folder)
            os.environ.clear()  # No variable may name a server or a collector.
            sys.setrecursionlimit(_RECURSION_LIMIT)
            logging.basicConfig(format="%(levelname)s %(name)s: %(message)s")
            serve()
        except BaseException:
            traceback.print_exc()
        finally:
            os._exit(70)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self._pid:
            os.kill(self._pid, signal.SIGKILL)
            self.wait()
        os.close(self._input)
        os.close(self._output)

    def send(self, line, mark=">"):
        self.transcript.append((mark, line))
        self._unsent += line + b"\n"

    def receive(self):
        """Return the next message, or None once the host has ended."""
        until_s = time.monotonic() + self._hang_s
        while b"\n" not in self._unread:
            writers = [self._output] if self._unsent else []
            can_read, can_write, _ = select.select([self._input], writers, [], _LOOK_S)
            if not (can_read or can_write):
                self.check_log()
                if time.monotonic() > until_s:
                    raise Fault(f"it hangs: it has been silent for {self._hang_s:g} s")
            if can_write:
                self._write()
            if can_read:
                if not (data := os.read(self._input, 1 << 20)):
                    return None
                self._unread += data
        line, _, self._unread = self._unread.partition(b"\n")
        self.transcript.append(("<", bytes(line)))
        try:
            message = json.loads(line.decode(), parse_int=_integer_of)
        except ValueError as error:
            raise Fault(f"it has sent a line that is no JSON in UTF-8: {error}") from None
        if message["type"] == "reply" and message["status"] == 500:
            raise Fault("it has answered a call with 500")
        # An exception during a turn reaches the run's loop, which logs no traceback.
        if message["type"] == "log" and "Exception in callback" in message["text"]:
            raise Fault("it has raised an exception in a turn")
        return message

    def _write(self):
        try:
            with suppress(BlockingIOError):
                del self._unsent[: os.write(self._output, self._unsent)]
        except BrokenPipeError:
            self._unsent.clear()

    def wait(self):
        """Return the exit code."""
        pid, self._pid = self._pid, 0
        return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])

    def check_log(self):
        """The traceback of a handler's own error is indented, and is no fault."""
        if "\nTraceback" in f"\n{self.log()}":
            raise Fault("it has logged a traceback")

    def log(self):
        return self._log.read_text(errors="replace")


def _integer_of(text):
    return int(text) if len(text) < 100 else float(text)  # `int` refuses thousands of digits.
