"""Keep a step worker's leases while a function keeps the interpreter lock (RP-31).

No thread of the process can send a request then, so a child process does, the *renewer*. This is
the step worker's side; `fusee.step_worker.renewer_process` is the other. A step costs two writes
to shared memory and no message, because its function may take the lock as soon as it is called.

A subinterpreter would need no process, but an application may fork, which is not safe beside one.
"""

import mmap
import os
import pickle
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from contextlib import ExitStack
from functools import partial

from fusee.base.logging import logger
from fusee.io.host import fork
from fusee.io.host.environment import ThreadPeriodicCheck
from fusee.step_worker.renewer_process import CELL_BYTES, SIGNS_PER_LEASE, Order, Route

LOGGER = logger("fusee.work")
STARTS_MAX = 10
"""A step worker goes on without a renewer once so many have failed to start or have died."""
supervisor_fds: list[int] = []
"""The socket on which a supervisor expects this process's signs of life, if there is one."""
_EMPTY = bytes(CELL_BYTES)
_IN_MEMORY = "/dev/shm"
_PROGRAM = (
    "import sys; table_fd = int(sys.argv[1]); sys.path[:] = sys.argv[2:];"
    " from fusee.step_worker.renewer_process import serve; serve(table_fd)"
)


class Renewer:
    """Starts its process for the first attempt. Use it on the step worker's loop."""

    _table: mmap.mmap
    _table_fd: int

    def __init__(self, worker: str, routes: Sequence[Route]) -> None:
        self._worker = worker
        self._routes = routes
        self._cells: dict[str, int] = {}
        """By token, where it is in the table."""
        self._free: list[int] = []
        self._lease_s = 0.0
        """The lease period of the process that runs, or 0 if none does."""
        self._failures = 0
        self._resources = ExitStack()
        self._generation = fork.generation

    def add(self, token: str, lease_s: float) -> None:
        """Renew a token while the lock is kept, until `remove`."""
        self._cells[token] = -1
        if lease_s == self._lease_s and self._free:
            self._write(token)
        elif self._failures < STARTS_MAX:
            try:
                self._open(lease_s)
            except OSError as error:
                self.close()
                self._failures += 1
                text = "cannot start the process that renews leases while a step keeps the GIL: %s"
                LOGGER.error(text, error)

    def remove(self, token: str) -> None:
        """Renew a token no more."""
        if (at := self._cells.pop(token, -1)) >= 0:
            self._table[at : at + CELL_BYTES] = _EMPTY
            self._free.append(at)

    def close(self) -> None:
        """End the process. Idempotent."""
        self._lease_s, self._free = 0.0, []
        self._cells = dict.fromkeys(self._cells, -1)
        if fork.generation == self._generation:  # A forked child has no renewer of its own.
            self._resources.close()

    def _write(self, token: str) -> None:
        at = self._cells[token] = self._free.pop()
        self._table[at : at + CELL_BYTES] = token.encode()[:CELL_BYTES].ljust(CELL_BYTES, b"\0")

    def _open(self, lease_s: float) -> None:
        """Start a process if none runs for this lease period, and make room in the table."""
        size_bytes = 0
        if lease_s == self._lease_s:
            size_bytes = len(self._table)
        else:
            self.close()
            self._table_fd = _shared_file()
            self._resources.callback(os.close, self._table_fd)
            self._start(lease_s)
        grown_bytes = 2 * len(self._cells) * CELL_BYTES
        os.ftruncate(self._table_fd, grown_bytes)
        self._table = self._resources.enter_context(mmap.mmap(self._table_fd, 0, trackfd=False))
        self._free += range(size_bytes, grown_bytes, CELL_BYTES)
        for token in [token for token, at in self._cells.items() if at < 0]:
            self._write(token)

    def _start(self, lease_s: float) -> None:
        # In a session of its own, Ctrl-C and Ctrl-Z at the terminal reach only the step worker.
        process = subprocess.Popen(
            [sys.executable, "-c", _PROGRAM, str(self._table_fd), *map(str, sys.path)],
            bufsize=0,
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            pass_fds=[self._table_fd, *supervisor_fds],
            start_new_session=True,
        )
        self._resources.enter_context(process)
        self._resources.callback(process.kill)
        assert process.stdin is not None
        signs_fd = process.stdin.fileno()
        fork.keep_from_children(signs_fd)
        self._resources.callback(fork.forget, signs_fd)
        routes = pickle.dumps(self._routes)
        order = Order(os.getpid(), self._worker, lease_s, routes, supervisor_fds)
        process.stdin.write(order.encoded())
        os.set_blocking(signs_fd, False)
        self._lease_s, send = lease_s, partial(self._send_sign, signs_fd)
        signs = ThreadPeriodicCheck(send, lease_s / SIGNS_PER_LEASE, "fusee-signs-of-life")
        self._resources.callback(signs.close)

    def _send_sign(self, fd: int) -> None:
        """Show that threads run; in a thread that does nothing else."""
        try:
            os.write(fd, b".")
        except BlockingIOError:
            return
        except OSError:  # The process has died. The next attempt starts another.
            self._failures += bool(self._lease_s)
            self._lease_s = 0.0


def _shared_file() -> int:
    """Return the descriptor of an empty file without a name."""
    # Some builds of Python lack `memfd_create`, and a container may have no other place to write.
    directory = _IN_MEMORY if os.access(_IN_MEMORY, os.W_OK) else None
    with tempfile.TemporaryFile(dir=directory) as file:
        return os.dup(file.fileno())
