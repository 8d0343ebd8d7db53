"""The server's state of one connection from a worker or a client, and of a fleet of workers."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Protocol

from fusee.base.deploy_verdict import DeployVerdict, rank_of
from fusee.base.limits import SESSION_BACKLOG_BYTES, SHARD_COUNT
from fusee.record.kinds import RETENTION_S
from fusee.server.handshake import decode_hello
from fusee.wire.packets import encode_packets, server_decoder
lazy from fusee.wire.worker_messages import (
    Answer,
    Blocked,
    Code,
    EndReason,
    Retry,
    SessionEnd,
    ToServer,
    ToWorker,
)


class Transport(Protocol):
    """The connection of a session. No method blocks, or calls back into the server."""

    def write(self, data: bytes) -> None:
        """Send bytes, and buffer those that cannot be sent at once."""
        ...

    def get_write_buffer_size(self) -> int:
        """Return how many bytes are buffered."""
        ...

    def pause_reading(self) -> None:
        """Deliver no bytes until `resume_reading`."""
        ...

    def resume_reading(self) -> None:
        """Deliver received bytes again."""
        ...

    def close(self) -> None:
        """Close the connection, after a bounded attempt to send what is buffered."""
        ...


@dataclass(frozen=True, slots=True)
class Peer:
    """What the transport knows about the other end of a connection."""

    address: str
    is_same_host: bool
    """Whether a close proves that the worker has ended its session or has died (SV-3).

    Only a Unix socket proves that. Even on loopback, a TCP connection may come from a proxy.
    """
    refusal: SessionEnd | None = None
    """Set if its credentials do not allow a session."""


class SessionError(Exception):
    """A worker has broken the protocol, and its session must end."""

    def __init__(self, reason: EndReason, text: str) -> None:
        super().__init__(text)
        self.reason = reason


@dataclass(slots=True, eq=False)
class PendingCall:
    """A call that has no answer yet."""

    origin: Session | Callable[[Answer | Retry], object]
    """A session, or the function that takes the answer to an operator's call."""
    number: int
    """The origin's number for the call."""
    workflow_id: str | None
    """None if the server executes the call, or if it is an `AdminCall`."""
    request: bytes
    code: Code | None = None
    size_bytes: int = 0
    source_id: str | None = None
    """See `Call.source_id`."""
    shard: int = 0
    """The index of its lease in `LeaseTable.shards`, or -1 if it needs none."""
    is_pinning: bool = False
    """Whether it keeps its ID in the fleet of its owner (FL-3)."""
    queued_ns: int = 0
    owner: Session | None = None
    owner_number: int = 0
    after_stored: int = 0
    """The number of the last stored call that it waits for (SQ-4)."""
    cancel: Callable[[], object] | None = None
    """Set while the server itself executes the call."""


@dataclass(slots=True, eq=False)
class Fleet:
    """Workers that share their workflows, and their leases of all shards."""

    number: int
    name: str
    code: dict[Code, int] = field(default_factory=dict["Code", int])
    """The versions that its workers had last, with their retentions. See `code_of`."""
    builds: tuple[str, ...] = ()
    unreadable: tuple[int, ...] = ()
    """See `FleetRow`."""
    workers: list[Session] = field(default_factory=list["Session"])
    """Those that have joined, oldest first."""
    session_count: int = 0
    """How many workers are admitted, whether or not they have joined."""

    @property
    def leases(self) -> range:
        """The indexes of its leases in `LeaseTable.shards`."""
        return range(self.number * SHARD_COUNT, (self.number + 1) * SHARD_COUNT)

    def eligible(self) -> list[Session]:
        """Return the workers that may get work, oldest first.

        Those that have not passed their deploy checks may only if no other can take it (DC-10).
        """
        passed = [one for one in self.workers if one.has_passed]
        return list(self.workers) if all(one.is_leaving for one in passed) else passed

    def staff(self) -> list[Session]:
        """Return those of them that are not closing."""
        return [one for one in self.eligible() if not one.is_leaving]

    @property
    def is_staffed(self) -> bool:
        """Whether `staff` has any worker."""
        return not all(one.is_leaving for one in self.workers)

    def known_code(self) -> Mapping[Code, int]:
        """Return the code of its workers, or while it has none, that of the last ones."""
        return code_of(self.eligible()) if self.workers else self.code


def code_of(workers: Iterable[Session]) -> dict[Code, int]:
    """Return the versions of workers with their retentions. The newest worker's come last."""
    found: dict[Code, int] = {}
    for worker in workers:
        for code in worker.workflows:
            earlier_s = found.pop(code, RETENTION_S)
            found[code] = worker.retentions_s.get(code, earlier_s)
    return found


class Session:
    """One connection. The fields from `worker_id` on are set when its hello is accepted."""

    fleet: Fleet
    """That of a client is the default one."""
    homes: dict[str, str] | None = None
    """What it was last told about the fleets."""

    def __init__(
        self, transport: Transport, peer: Peer, now_ns: int, on_output: Callable[[Session], None]
    ) -> None:
        """`on_output` is called when the outbox gets its first message."""
        self.transport = transport
        self.peer = peer
        self.decoder = server_decoder(decode_hello)
        self.inbox: deque[ToServer] = deque()
        """The messages of the current packet that have not been handled."""
        self.is_reading = True
        self.is_ended = False
        self.began_ns = now_ns
        self.heard_ns = now_ns
        """When the worker last showed that it is alive."""
        self.heartbeat_ns = now_ns
        """When its last heartbeat arrived. It cannot act for longer than a lease after this."""
        self.stamp = 1
        """The stamp of the welcome, or of the last acknowledgement of a heartbeat."""
        self.unread: tuple[int, int] | None = None
        """A stamp that it has not echoed yet, and when that was sent."""
        self._on_output = on_output
        self._outbox: list[ToWorker] = []
        self._backlog_bytes = 0

        self.worker_id = b""
        self.name = peer.address
        self.version = self.application = ""
        self.build: str | None = None
        self.readable_level = 0
        self.takes_shards = False
        self.has_key = self.is_host = False
        self.key_ids: list[str] = []
        self.blockage: Blocked | None = None
        """What blocks the worker's loop, if it has said so since its last heartbeat."""
        self.has_joined = False
        """It takes shards, and has shown that it uses this session."""
        self.is_leaving = False
        self.deploy_check: DeployVerdict | None = None
        """None for a worker without the setting, which counts as passed."""
        self.workflows: list[Code] = []
        self.code: frozenset[Code] = frozenset()
        self.retentions_s: dict[Code, int] = {}
        """Empty if the worker reads neither `RemoteCode` nor calls without an ID."""
        self.remote_code: list[tuple[str, str, int]] = []
        """What it was last told about the code of the other workers."""
        self.leases: dict[int, int] = {}
        """The lease numbers that it was granted and has not released, by shard."""
        self.appended = 0
        """Its last ticket."""
        self.calls: dict[int, PendingCall] = {}
        """The unanswered calls that it has made, by its own numbers."""
        self.call_bytes = 0
        self.routed: dict[int, PendingCall] = {}
        """The unanswered calls that it was sent, by the server's numbers."""

    @property
    def is_admitted(self) -> bool:
        """Whether its hello was accepted."""
        return bool(self.worker_id)

    @property
    def has_passed(self) -> bool:
        """Whether no deploy check keeps work from it."""
        return not rank_of(self.deploy_check)

    @property
    def is_congested(self) -> bool:
        """Whether so much output waits that it must be given no more work (SV-12)."""
        return self._backlog_bytes > SESSION_BACKLOG_BYTES

    def send(self, message: ToWorker, size_bytes: int = 0) -> None:
        """Queue a message for the next `flush`. Give the size of one that may be large."""
        if self.is_ended:
            return
        if not self._outbox:
            self._on_output(self)
        self._outbox.append(message)
        self._backlog_bytes += size_bytes

    def flush(self) -> None:
        """Write the queued messages as one packet."""
        if self._outbox:
            messages, self._outbox = self._outbox, []
            self.transport.write(encode_packets(messages))
            self._backlog_bytes = self.transport.get_write_buffer_size()

    def check_backlog(self, now_ns: int) -> None:
        """Measure the unsent output. A worker that is reading a large answer counts as alive."""
        self.flush()
        before, self._backlog_bytes = self._backlog_bytes, self.transport.get_write_buffer_size()
        if self._backlog_bytes < before:
            self.heard_ns = now_ns
            if self.unread is not None:
                self.unread = self.unread[0], now_ns

    def set_reading(self, is_reading: bool) -> None:
        """Pause or resume the delivery of received bytes."""
        if is_reading != self.is_reading:
            self.is_reading = is_reading
            if is_reading:
                self.transport.resume_reading()
            else:
                self.transport.pause_reading()


def printable(text: str) -> str:
    """Return a worker's own description in a form that is safe in a log line or a table."""
    return "".join(character if character.isprintable() else "?" for character in text[:200])
