"""Carry forwarded client calls and their replies between the engines of a group.

    application's loop                               node's thread
    send ──> frames ──> outbox ─────────────────────> the socket, while it is writable
    on_heard <───────── inbox <────────────────────── the socket, while the inbox has room

Implements `fusee.wire.calls.CallTransport`. Each connection has an `RpcChannel`, which holds what
passes between the two threads. A thread first publishes and then wakes the other one
(`fusee.io.host.wakeup`). Each counter is written by only one thread, so there is no lock. See rules
PL-1 to PL-4 in docs/internals/replication.md.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING

from fusee.base.limits import (
    CALLS_HEARD_BYTES_MAX,
    CALLS_HEARD_ONCE_BYTES_MAX,
    CALLS_HEARD_ONCE_MAX,
    PEER_QUEUE_BYTES_MAX,
)
from fusee.io.host.wakeup import Wakeup
from fusee.wire.frame import BadFrame, WireFrameFault
from fusee.wire.session import SessionEnd, call_frame, verify_body

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.io.host.wakeup import Wake
    from fusee.io.net.peer_connection import PeerConnection

_WEIGHT_BYTES = 64
"""The memory overhead of a message, added to its size for the queue bounds."""


class RpcChannel:
    """The state of one connection to a member, shared by both threads."""

    __slots__ = (
        "connection",
        "fault",
        "given",
        "given_bytes",
        "has_ended",
        "heard",
        "heard_bytes",
        "is_paused",
        "is_told",
        "slot",
        "taken_bytes",
        "written_bytes",
    )

    def __init__(self, slot: int, connection: PeerConnection) -> None:
        self.slot = slot
        self.connection = connection
        # Written by the application's thread.
        self.given: deque[bytes] = deque()
        self.given_bytes = 0
        self.taken_bytes = 0
        self.fault: SessionEnd | None = None
        self.is_told = False
        """Whether the application has been told of the disconnect."""
        # Written by the node's thread.
        self.heard: deque[bytes] = deque()
        self.heard_bytes = 0
        self.written_bytes = 0
        self.is_paused = False
        self.has_ended = False


class RpcTransport:
    """Keeps at most one active channel per member, and one that waits to replace it (PL-2)."""

    def __init__(self, group_id: bytes, wake_application: Wake, wake_node: Wake) -> None:
        self._group_id = group_id
        self._up = Wakeup(wake_application, self._hear)
        self._down = Wakeup(wake_node, self._serve)
        self._new: deque[RpcChannel] = deque()
        # Used by the application's thread.
        self._on_heard: Callable[[int, bytes], None] | None = None
        self._on_disconnected: Callable[[int], None]
        self._known: dict[int, RpcChannel] = {}
        # Used by the node's thread.
        self._lines: dict[PeerConnection, RpcChannel] = {}
        self._now: dict[int, RpcChannel] = {}
        self._next: dict[int, RpcChannel] = {}

    # ------------------------------------------------------------ the application's loop

    def listen(
        self, on_heard: Callable[[int, bytes], None], on_disconnected: Callable[[int], None]
    ) -> None:
        """Set the callbacks for a message from a member and for a disconnect. Both get its slot."""
        self._on_heard = on_heard
        self._on_disconnected = on_disconnected
        self._up.ring()

    def send(self, slot: int, data: bytes) -> bool:
        """Queue a message for a member. Return False if there is no connection or no room.

        Accepted messages arrive in order, or else `on_disconnected` is called.
        """
        line = self._known.get(slot)
        if line is None or line.has_ended or line.fault is not None:
            return False
        waiting_bytes = line.given_bytes - line.written_bytes
        if waiting_bytes and waiting_bytes + _weight(data) > PEER_QUEUE_BYTES_MAX:
            return False
        frame = call_frame(self._group_id, data)
        line.given_bytes += _weight(frame)
        line.given.append(frame)
        self._down.ring()
        return True

    def hang_up(self, slot: int, reason: str) -> None:
        """Close the connection to a member that sent an invalid message.

        No more of its messages are delivered, and `on_disconnected` follows.
        """
        line = self._known.get(slot)
        if line is not None:
            self._refuse(line, SessionEnd(WireFrameFault.BAD_BODY, reason))

    def _refuse(self, line: RpcChannel, fault: SessionEnd) -> None:
        if line.fault is None:
            line.fault = fault
            self._down.ring()

    def _hear(self) -> None:
        if self._on_heard is None:
            return
        while self._new:
            line = self._new.popleft()
            assert line.slot not in self._known, "its predecessor has not ended"
            self._known[line.slot] = line
        for line in list(self._known.values()):
            self._take(line, self._on_heard)

    def _take(self, line: RpcChannel, on_heard: Callable[[int, bytes], None]) -> None:
        has_ended = line.has_ended  # Read this first: all earlier messages are then in the queue.
        until_bytes = line.taken_bytes + CALLS_HEARD_ONCE_BYTES_MAX
        for _ in range(min(len(line.heard), CALLS_HEARD_ONCE_MAX)):
            body = line.heard.popleft()
            line.taken_bytes += _weight(body)
            data = self._open(line, body) if line.fault is None else None
            if data is not None:
                on_heard(line.slot, data)
            if line.taken_bytes > until_bytes:
                break
        if line.is_paused:
            self._down.ring()
        if line.heard:
            self._up.ring()
        elif has_ended:
            del self._known[line.slot]
            line.is_told = True
            self._down.ring()
            self._on_disconnected(line.slot)

    def _open(self, line: RpcChannel, body: bytes) -> bytes | None:
        try:
            return bytes(verify_body(self._group_id, body))
        except BadFrame as bad:
            self._refuse(line, SessionEnd(bad.fault, str(bad)))
            return None

    # ------------------------------------------------------------ the node's thread

    def agreed(self, connection: PeerConnection, slot: int) -> None:
        """Create the channel for a member's new connection, and abort any older connection."""
        line = self._lines[connection] = RpcChannel(slot, connection)
        connection.gives_way = True
        before = self._next.get(slot) or self._now.get(slot)
        self._next[slot] = line
        if before is not None:
            before.connection.abort()
        self._begin(line)

    def heard(self, connection: PeerConnection, body: bytes) -> None:
        """Queue a member's message for the application."""
        line = self._lines[connection]
        line.heard_bytes += _weight(body)
        line.heard.append(body)
        self._read(line)
        self._up.ring()

    def emptied(self, connection: PeerConnection) -> None:
        """Resume writing to a member."""
        self._write(self._lines[connection])

    def ended(self, connection: PeerConnection) -> None:
        """Mark a channel as closed. The application learns of it after the queued messages."""
        line = self._lines.pop(connection)
        if self._next.get(line.slot) is line:
            del self._next[line.slot]  # The application never saw this channel.
        line.has_ended = True
        self._up.ring()

    def _serve(self) -> None:
        """Write what the application has queued, and resume reading where it has made room."""
        for line in list(self._lines.values()):
            if line.fault is not None:
                line.connection.refuse(line.fault)
            self._write(line)
            self._read(line)
        for line in list(self._now.values()):
            if line.is_told:
                del self._now[line.slot]
        for line in list(self._next.values()):
            self._begin(line)

    def _begin(self, line: RpcChannel) -> None:
        """Give a channel to the application, once it knows that the previous one has closed."""
        if line.slot not in self._now:
            self._now[line.slot] = line
            del self._next[line.slot]
            self._new.append(line)
            self._up.ring()
        self._read(line)

    def _write(self, line: RpcChannel) -> None:
        connection = line.connection
        while line.given and not connection.is_full:
            frame = line.given.popleft()
            connection.write(frame)
            line.written_bytes += _weight(frame)

    def _read(self, line: RpcChannel) -> None:
        """Pause reading from a member while the application is behind (PL-3)."""
        has_room = line.heard_bytes - line.taken_bytes <= CALLS_HEARD_BYTES_MAX
        is_wanted = has_room and self._now.get(line.slot) is line
        if is_wanted is line.is_paused:
            line.is_paused = not is_wanted
            line.connection.read(is_wanted=is_wanted)


def _weight(data: bytes) -> int:
    return len(data) + _WEIGHT_BYTES
