"""End a transaction from outside: when its connection stops answering, or its step must stop.

Drivers wait for an answer without a limit, and not all of them can cancel a statement. So Fusee
shuts the connection's socket down. That wakes every driver with an error, and PostgreSQL then
cancels the statement and rolls back (DB-14). Unlike a cancel request, it cannot make a `COMMIT`
report success before a standby has the transaction.

One thread checks all open transactions. It counts its checks instead of reading a clock, so a
pause of the whole process breaks no connection.
"""

import os
import socket
import sqlite3
import threading
import time
from collections.abc import Callable, Generator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from typing import Any

from fusee.io.host import fork
from fusee.io.host.simulated import is_simulated

CHECK_S = 0.5
SLOW_S = 1.0
"""After this time without an answer, a step says what it waits for."""
SILENCE_S_MAX = 10.0
"""How long the database may take to answer one of Fusee's own statements."""
_KEEPALIVE = {"TCP_KEEPIDLE": 15, "TCP_KEEPINTVL": 5, "TCP_KEEPCNT": 3, "TCP_USER_TIMEOUT": 30_000}
"""With these options, the kernel ends a connection 30 s after its peer has vanished."""
_CHECKOUT = "the request for a connection"
_CONNECTING: ContextVar[Watch | None] = ContextVar("fusee_connecting", default=None)


class Watch:
    """One transaction, as other threads see it."""

    def __init__(
        self, silence_s: float = SILENCE_S_MAX, on_slow: Callable[[str], None] | None = None
    ) -> None:
        """`on_slow` gets what the transaction waits for. The watchdog's thread calls it."""
        self.silence_s = silence_s
        self.is_broken = False
        """Whether this watch has made the connection unusable."""
        self.is_interrupted = False
        self.unanswered = ""
        """What the transaction waited for when its connection was given up."""
        self._on_slow = on_slow
        self._lock = threading.Lock()
        self._awaited = _CHECKOUT
        self._waited_s = 0.0
        self._socket = -1
        """A duplicate of the driver's descriptor, which the driver may close at any time."""
        self._sqlite: sqlite3.Connection | None = None

    @contextmanager
    def connecting(self) -> Generator[None]:
        """Watch each connection that a pool tests with a `WatchedPing` during the block."""
        _CONNECTING.set(self)
        try:
            yield
        finally:
            _CONNECTING.set(None)

    def attach(self, connection: Any) -> None:
        """Begin to watch a connection of the underlying driver."""
        with self._lock, suppress(Exception):  # If it is closed, its next statement says so.
            self.is_broken, self.unanswered = False, ""
            if isinstance(inner := getattr(connection, "_conn", connection), sqlite3.Connection):
                self._sqlite = inner
            else:
                self._socket = os.dup(_socket_of(connection))

    def detach(self) -> None:
        """Stop watching the connection. Call this before a pool may give it to another user."""
        with self._lock:
            if self._socket >= 0:
                os.close(self._socket)
            self._socket, self._sqlite = -1, None

    def expect(self, awaited: str) -> None:
        """Say what the database must now answer. With "", other code runs, without a limit."""
        with self._lock:
            self._awaited, self._waited_s = awaited, 0.0

    def interrupt(self, *, is_async: bool) -> None:
        """End the running statement and the transaction. It does not block.

        An async driver for PostgreSQL does that by itself when its task is cancelled.
        """
        with self._lock:
            self.is_interrupted = True
            if is_async and self._sqlite is None:
                self._awaited, self._waited_s = "the rollback", 0.0
            else:
                self._break()

    def check(self) -> None:
        """Count one more period without an answer."""
        with self._lock:
            self._waited_s += CHECK_S
            if not self._awaited:
                if self._waited_s == SLOW_S:  # The function's own statement may take any time.
                    self._keep_alive()
            elif self._waited_s > self.silence_s and self._socket >= 0:
                self.unanswered, self._waited_s = self._awaited, 0.0
                self._break()
            elif self._waited_s > SLOW_S and self._on_slow is not None:
                self._on_slow(self._awaited)

    def _break(self) -> None:
        with suppress(OSError, sqlite3.Error):
            if self._sqlite is not None:
                self.is_broken = True
                self._sqlite.interrupt()
            elif self._socket >= 0:
                self.is_broken = True
                with _borrowed(self._socket) as peer:
                    peer.shutdown(socket.SHUT_RDWR)

    def _keep_alive(self) -> None:
        if self._socket < 0:
            return
        with suppress(OSError), _borrowed(self._socket) as peer:  # A Unix socket refuses them.
            peer.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            for name, value in _KEEPALIVE.items():
                if (option := getattr(socket, name, None)) is not None:
                    own = peer.getsockopt(socket.IPPROTO_TCP, option)
                    peer.setsockopt(socket.IPPROTO_TCP, option, min(own or value, value))


class WatchedPing:
    """Takes the place of a pool's test of a connection, because no pool has an event before it.

    It changes nothing for the application's own checkouts.
    """

    def __init__(
        self, ping: Callable[[Any], Any], unwrap: Callable[[Any], Any] | None = None
    ) -> None:
        """`unwrap` returns the driver's own connection, if the pool has another object for it."""
        self._ping, self._unwrap = ping, unwrap

    def __call__(self, dbapi_connection: Any) -> Any:
        """Test a connection."""
        if (watch := _CONNECTING.get()) is None:
            return self._ping(dbapi_connection)
        watch.expect(_CHECKOUT)
        watch.attach(dbapi_connection if self._unwrap is None else self._unwrap(dbapi_connection))
        try:
            return self._ping(dbapi_connection)
        finally:
            watch.detach()


def _socket_of(connection: Any) -> int:
    """Only psycopg 2 and 3 have a public way to their socket."""
    if hasattr(connection, "_usock"):  # pg8000
        connection = connection._usock
    elif hasattr(connection, "_transport"):  # asyncpg
        connection = connection._transport.get_extra_info("socket")
    return int(connection.fileno())


@contextmanager
def _borrowed(descriptor: int) -> Generator[socket.socket]:
    # Without this flag, a default timeout would make the driver's descriptor non-blocking.
    kind = socket.SOCK_STREAM | getattr(socket, "SOCK_NONBLOCK", 0)
    borrowed = socket.socket(type=kind, fileno=descriptor)
    try:
        yield borrowed
    finally:
        borrowed.detach()


class _Watchdog:
    """The thread that checks the watches. It ends when there are none."""

    def __init__(self) -> None:
        self._reset()
        fork.call_in_child(self._reset)

    def _reset(self) -> None:
        self._lock = threading.Lock()
        self._watches: set[Watch] = set()
        self._is_running = False

    @contextmanager
    def watching(self, watch: Watch) -> Generator[None]:
        """Check a watch during the block."""
        with self._lock:
            self._watches.add(watch)
            if not (self._is_running or is_simulated()):
                with suppress(RuntimeError):  # The system refuses a thread; the next block asks.
                    threading.Thread(target=self._run, name="fusee-database", daemon=True).start()
                    self._is_running = True
        try:
            yield
        finally:
            self._watches.discard(watch)

    def _run(self) -> None:
        while True:
            time.sleep(CHECK_S)
            with self._lock:
                if not (watches := self._watches.copy()):
                    self._is_running = False
                    return
            for watch in watches:
                watch.check()


watching = _Watchdog().watching
