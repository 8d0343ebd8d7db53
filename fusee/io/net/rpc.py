"""Lines: the connections that carry what applications of a group say to each other.

    application's loop                               node's thread
    send ──> frames ──> given ──────────────────────> the socket, while it takes bytes
    on_heard <───────── heard <────────────────────── the socket, while there is room

Implements `wire.calls.CallTransport`. Each connection is a `RpcChannel`: what passes between the
two threads lies in it, published first and rung for second (`fusee.io.host.wakeup`). Each of its
numbers is written by one thread only. Rules PL-1 to PL-4, docs/internals/replication.md.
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
"""What the smallest message costs in memory beside its bytes."""


class RpcChannel:
    """One connection to a member, as both threads see it."""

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
        # The application's.
        self.given: deque[bytes] = deque()
        self.given_bytes = 0
        self.taken_bytes = 0
        self.fault: SessionEnd | None = None
        self.is_told = False
        """The application knows that it has ended."""
        # The node's.
        self.heard: deque[bytes] = deque()
        self.heard_bytes = 0
        self.written_bytes = 0
        self.is_paused = False
        self.has_ended = False


class RpcTransport:
    """One line to each member at most, and one that waits for it to end (PL-2)."""

    def __init__(self, group_id: bytes, wake_application: Wake, wake_node: Wake) -> None:
        self._group_id = group_id
        self._up = Wakeup(wake_application, self._hear)
        self._down = Wakeup(wake_node, self._serve)
        self._new: deque[RpcChannel] = deque()
        # The application's.
        self._on_heard: Callable[[int, bytes], None] | None = None
        self._on_disconnected: Callable[[int], None]
        self._known: dict[int, RpcChannel] = {}
        # The node's.
        self._lines: dict[PeerConnection, RpcChannel] = {}
        self._now: dict[int, RpcChannel] = {}
        self._next: dict[int, RpcChannel] = {}

    # ------------------------------------------------------------ the application's loop

    def listen(
        self, on_heard: Callable[[int, bytes], None], on_disconnected: Callable[[int], None]
    ) -> None:
        """Say who hears a member, by its slot, and that the connection to it has ended."""
        self._on_heard = on_heard
        self._on_disconnected = on_disconnected
        self._up.ring()

    def send(self, slot: int, data: bytes) -> bool:
        """Send to a member; False where it cannot be spoken to now, and nothing was sent.

        What was taken arrives in order, or `on_disconnected` is called.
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
        """End the connection to a member that says what makes no sense.

        Nothing more is heard on it; `on_disconnected` follows.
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
        has_ended = line.has_ended  # Read before the rest: what was heard until then is there.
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
        """A member is there. If it was there already the old connection is void."""
        line = self._lines[connection] = RpcChannel(slot, connection)
        connection.gives_way = True
        before = self._next.get(slot) or self._now.get(slot)
        self._next[slot] = line
        if before is not None:
            before.connection.abort()
        self._begin(line)

    def heard(self, connection: PeerConnection, body: bytes) -> None:
        """A member has said something: the application hears it when it has the time."""
        line = self._lines[connection]
        line.heard_bytes += _weight(body)
        line.heard.append(body)
        self._read(line)
        self._up.ring()

    def emptied(self, connection: PeerConnection) -> None:
        """A member takes bytes again."""
        self._write(self._lines[connection])

    def ended(self, connection: PeerConnection) -> None:
        """A connection is gone. The application is told behind all that was heard on it."""
        line = self._lines.pop(connection)
        if self._next.get(line.slot) is line:
            del self._next[line.slot]  # Nobody has known of it.
        line.has_ended = True
        self._up.ring()

    def _serve(self) -> None:
        """The application has said something, or has taken what was heard."""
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
        """Tell the application of a line once it knows that the one before has ended."""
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
        """Leave to the member what the application has no time for (PL-3)."""
        has_room = line.heard_bytes - line.taken_bytes <= CALLS_HEARD_BYTES_MAX
        is_wanted = has_room and self._now.get(line.slot) is line
        if is_wanted is line.is_paused:
            line.is_paused = not is_wanted
            line.connection.read(is_wanted=is_wanted)


def _weight(data: bytes) -> int:
    return len(data) + _WEIGHT_BYTES
