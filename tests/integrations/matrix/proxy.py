"""A proxy on loopback that reads PostgreSQL's protocol, and breaks a connection at a statement.

A statement begins with a Query or a Bind message, and has been executed when the server sends
ReadyForQuery. The first message of a connection counts as a statement too.
"""

import re
import socket
import threading
from contextlib import closing, suppress
from dataclasses import dataclass, field

from bench.engines.servers import HOST

BEFORE = "before"
"""The server never gets the statement."""
AFTER = "after"
"""The server executes the statement, but the client gets no answer."""
LATE = "late"
"""The client loses its connection first. The server gets the statement at the break's release."""
WAYS = (BEFORE, AFTER, LATE)
_ASKS_FOR_ENCRYPTION = ((80877103).to_bytes(4), (80877104).to_bytes(4))
_CHARACTERS_KEPT = 26
"""Values come later, and differ between two executions of a program."""
_READY_FOR_QUERY = b"Z\0\0\0\5"
"""One more byte follows, and then the server waits for the client."""
_CANCELS = (80877102).to_bytes(4)


@dataclass(eq=False)
class Break:
    """One broken connection."""

    when: str
    statement: str
    """The beginning of the statement, in capitals and without digits."""
    skips: int = 0
    """How many such statements pass first."""
    is_held: bool = False
    """Whether the connection stands still at the statement until `released` is set."""
    is_reached: bool = False
    is_over: bool = field(default=False, repr=False)
    released: threading.Event = field(default_factory=threading.Event, repr=False)

    def reach(self):
        self.is_reached = True
        if self.is_held or self.when == LATE:
            self.released.wait()


def breaks_of(statements, when, **options):
    """Return a break for each statement of a recording."""
    return [
        Break(
            when, statement, sum(one.startswith(statement) for one in statements[:index]), **options
        )
        for index, statement in enumerate(statements)
    ]


class Proxy:
    def __init__(self, target):
        self.target = target
        """The port to which new connections go."""
        self.statements = []
        """Those that have come since the last break, or since `arm`."""
        self._listener = socket.create_server((HOST, 0), backlog=256)
        self.port = self._listener.getsockname()[1]
        self._lock = threading.Lock()
        self._armed, self._used = [], []
        self._links = set()
        self._acceptor = threading.Thread(target=self._accept, daemon=True)
        self._acceptor.start()

    def arm(self, *breaks):
        """Replace the breaks that have not happened. Each can happen after the one before it."""
        with self._lock:
            self._armed, self.statements = list(breaks), []

    def disarm(self):
        """Drop the breaks that have not happened, and return them."""
        with self._lock:
            unused, self._armed = self._armed, []
        return unused

    def break_at(self, text):
        """Record a statement, and return the break that it gets, if any."""
        statement = " ".join(re.sub(r"[\d$]", "", text).upper().split())[:_CHARACTERS_KEPT]
        with self._lock:
            self.statements.append(statement)
            if not self._armed:
                return None
            first = self._armed[0]
            if sum(one.startswith(first.statement) for one in self.statements) <= first.skips:
                return None
            self.statements = []
            self._used.append(self._armed.pop(0))
            return first

    def _accept(self):
        with suppress(OSError):
            while True:
                link = _Link(self, self._listener.accept()[0])
                self._links = {one for one in self._links if one.is_alive()} | {link}
                link.start()

    def close(self):
        self.disarm()
        _cut(self._listener)
        self._acceptor.join()
        self._listener.close()
        for link in self._links:
            link.cut()
        for one in self._used:
            one.released.set()
        for link in self._links:
            link.join()


class _Link(threading.Thread):
    """One connection. This thread reads from the client, and another one from the server."""

    def __init__(self, proxy, client):
        super().__init__(daemon=True)
        self._proxy, self._client, self._server = proxy, client, socket.socket()
        for one in (self._client, self._server):
            one.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._break = None
        self._is_muted = False
        self._is_executed = threading.Event()
        self._answers = threading.Thread(target=self._answer, daemon=True)

    def cut(self):
        _cut(self._client, self._server)

    def run(self):
        with closing(self._client), closing(self._server):
            with suppress(OSError, EOFError), self._client.makefile("rb") as requests:
                if self._open(requests):
                    self._forward(requests)
            self.cut()
            if self._answers.ident is not None:
                self._answers.join()
        if self._break is not None:
            self._break.is_over = True

    def _open(self, requests):
        while (first := _read_sized(requests))[4:8] in _ASKS_FOR_ENCRYPTION:
            self._client.sendall(b"N")
        if first[4:8] != _CANCELS and (found := self._proxy.break_at("CONNECT")):
            self._break = found
            if found.when == LATE:
                self.cut()
            found.reach()
            return False
        self._server.connect((HOST, self._proxy.target))
        self._server.sendall(first)
        self._answers.start()
        return True

    def _forward(self, requests):
        prepared, unsent = {}, b""
        while self._break is None:
            unsent += (message := _read(requests))
            kind, texts = message[:1], message[5:].split(b"\0", 2)
            if kind == b"P":
                prepared[texts[0]] = texts[1]
            elif kind in (b"Q", b"B"):
                text = (texts[0] if kind == b"Q" else prepared[texts[1]]).decode()
                self._break = self._proxy.break_at(text)
            if self._break is None and kind not in b"PBDEC":  # These messages ask for no answer.
                self._server.sendall(unsent)
                unsent = b""
        while message[:1] not in b"QS":
            unsent += (message := _read(requests))
        self._is_muted = True
        if self._break.when == AFTER:
            self._execute(unsent)
        elif self._break.when == LATE:
            _cut(self._client)
        self._break.reach()
        if self._break.when == LATE:
            self._execute(unsent)

    def _execute(self, messages):
        with suppress(OSError):  # The server may have ended the session.
            self._server.sendall(messages)
            self._is_executed.wait()

    def _answer(self):
        dropped = b""
        with suppress(OSError):
            while data := self._server.recv(65536):
                if not self._is_muted:
                    self._client.sendall(data)
                elif (dropped := dropped + data)[-6:-1] == _READY_FOR_QUERY:
                    self._is_executed.set()
        self._is_executed.set()
        if not self._is_muted:
            self.cut()


def _read(stream):
    """Return a message: its type, its length and its body."""
    return _exactly(stream, 1) + _read_sized(stream)


def _read_sized(stream):
    size = _exactly(stream, 4)
    return size + _exactly(stream, int.from_bytes(size) - 4)


def _exactly(stream, size):
    if len(data := stream.read(size)) < size:
        raise EOFError
    return data


def _cut(*sockets):
    for one in sockets:
        with suppress(OSError):
            one.shutdown(socket.SHUT_RDWR)
