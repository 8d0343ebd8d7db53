"""Accept workers on a Unix socket and on TCP, check their credentials, and pass their bytes on."""

import asyncio
import errno
import os
import socket
import struct
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from typing import cast
lazy from pathlib import Path

from fusee.admin.socket.address import bind_owner, owner_address, unbind_owner
from fusee.base.addresses import join_address
from fusee.base.errors import ConfigError
from fusee.base.limits import SESSION_BACKLOG_BYTES, SESSIONS_MAX, WAITING_FOR_HELLO_MAX
from fusee.io.host import fork
from fusee.io.host.busy_poll import BusyPoller
from fusee.io.net.acceptor import ProtocolServer
from fusee.io.net.listener import Listener
from fusee.io.net.local_users import user_refusal
from fusee.io.net.tls import EXPIRED, Tls, names_of
from fusee.server.session import Peer, Session
from fusee.wire.certificate_roles import check_worker_certificate
from fusee.wire.packets import encode_hello
from fusee.wire.worker_messages import EndReason, SessionEnd
lazy from fusee.server.coordinator import Coordinator

HANDSHAKE_S = 10.0
LINGER_S = 1.0
"""How long a closed connection may take to read the reason. Closing with unread input would reset
the connection, and the peer could lose that message."""
CONNECTIONS_MAX = SESSIONS_MAX + 2 * WAITING_FOR_HELLO_MAX
"""The bound that includes such lingering connections. A further one is dropped at once."""
_CREDENTIALS = struct.Struct("iII")
"""`struct ucred` of Linux: the process, user and group IDs."""
_NOT_OPEN = SessionEnd(
    EndReason.NOT_PRIMARY, "this server is recovering, or waits for `fusee cluster init`"
)

_RENEWED = SessionEnd(EndReason.CLOSING, "the server has replaced its certificates; connect again")


class WorkerListener:
    """The listening sockets of one server, and their connections. Use it on the server's loop."""

    def __init__(
        self,
        coordinator: Callable[[], Coordinator | None],
        tls: Tls | None,
        *,
        is_shared: bool,
        is_plain: bool = False,
        may_poll: bool = False,
    ) -> None:
        """`coordinator` returns None until the server is open.

        With `is_shared`, the socket's group may connect, and not only the server's user. With
        `is_plain`, everyone may connect over TCP without TLS (N-18). With `may_poll`, local
        connections get a `BusyPoller`, which reads the real clock.
        """
        self.coordinator = coordinator
        self.may_poll = may_poll
        self.connections: set[_Connection] = set()
        self._tls = tls
        self._is_shared = is_shared
        self._is_plain = is_plain
        self._checked_reloads = 0
        self._tcp: Listener | None = None
        self._unix: tuple[int, str] | None = None
        """The descriptor of the Unix socket's directory, and the socket's name."""
        self._unix_server: ProtocolServer | None = None

    async def listen_tcp(self, host: str, port: int) -> int:
        """Listen on TCP, and return the port. Raises OSError."""
        context = None if self._tls is None else self._tls.listening
        self._tcp = Listener(lambda: _Connection(self), self._on_refused, context, HANDSHAKE_S)
        return await self._tcp.open(host, port)

    def listen_unix(self, path: Path) -> None:
        """Listen on a Unix socket, replacing that of a dead server. Raises `ConfigError`."""
        dir_fd = -1
        try:
            _check_unused(path)
            dir_fd = os.open(path.parent, os.O_RDONLY | os.O_DIRECTORY)
            mode = 0o660 if self._is_shared else 0o600
            listening = bind_owner(dir_fd, path.parent, path.name, mode)
        except OSError as error:
            if dir_fd >= 0:
                os.close(dir_fd)
            text = f"cannot listen at {path}: {error.strerror or error}"
            raise ConfigError(f"{text}; choose another path with server.socket") from None
        fork.keep_from_children(listening.fileno())
        self._unix = dir_fd, path.name
        listening.listen(WAITING_FOR_HELLO_MAX)
        self._unix_server = ProtocolServer(listening, path.name, lambda: _Connection(self))

    def listen_again(self, path: Path) -> bool:
        """Replace a Unix socket whose name is gone. Raises `ConfigError`.

        Return False if the listener has given its socket up.
        """
        old, serving = self._unix, self._unix_server
        if old is None or old[0] < 0 or serving is None:
            return False
        self.listen_unix(path)
        os.close(old[0])
        serving.close()  # Its connections stay open.
        return True

    def unbind(self) -> None:
        """Remove the socket's name. Call this before the directory's lock is released."""
        if self._unix is not None and self._unix[0] >= 0:
            dir_fd, name = self._unix
            unbind_owner(dir_fd, name)
            os.close(dir_fd)
            self._unix = -1, name

    async def close(self) -> None:
        """Stop listening, and drop the remaining connections. Idempotent."""
        self.unbind()
        if self._unix_server is not None:
            self._unix_server.close()
            await self._unix_server.wait_closed()
        if self._tcp is not None:
            await self._tcp.close()
        for _ in range(5):  # Connections that were just accepted need a few iterations to appear.
            for connection in list(self.connections):
                connection.abort()
            await asyncio.sleep(0)

    def drop_distrusted(self) -> None:
        """After a reload of the certificates, end the sessions that the new ones may not admit.

        The other sessions are asked whether they accept the new ones (SV-22).
        """
        tls = self._tls
        if tls is not None and tls.reloads["ok"] != self._checked_reloads:
            self._checked_reloads = tls.reloads["ok"]
            for connection in list(self.connections):
                connection.check_trust(tls)
            if (coordinator := self.coordinator()) is not None and coordinator.reign is not None:
                coordinator.reign.checks.repeat_all()

    def peer_of(self, transport: asyncio.Transport) -> Peer:
        """Identify the other end of a connection, and check its credentials."""
        sock = transport.get_extra_info("socket")
        if sock.family == socket.AF_UNIX:
            return self._unix_peer(sock)
        host, port, *_ = transport.get_extra_info("peername") or ("unknown", 0)
        refusal = None
        if self._tls is not None:
            shown = names_of(transport.get_extra_info("peercert") or {})
            if text := check_worker_certificate(self._tls.names, shown):
                refusal = SessionEnd(EndReason.CERTIFICATE, text)
        elif not self._is_plain and (text := user_refusal(sock, "server.plain")) is not None:
            refusal = SessionEnd(EndReason.OTHER_USER, text or "the client has left")
        return Peer(join_address(host, port), False, refusal)

    def _unix_peer(self, sock: socket.socket) -> Peer:
        if sys.platform != "linux":
            return Peer("unix:0", True)  # Only the mode of the socket protects it.
        found = sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size)
        pid, uid, _ = _CREDENTIALS.unpack(found)
        refusal = None
        if not self._is_shared and uid not in (0, os.geteuid()):
            refusal = SessionEnd(
                EndReason.OTHER_USER,
                f"the server runs as user {os.geteuid()}, and this process as user {uid}; set"
                " server.share_socket to admit the socket's group",
            )
        return Peer(f"unix:{pid}", True, refusal)

    def _on_refused(self, address: str, reason: str, text: str) -> None:
        if (coordinator := self.coordinator()) is not None:
            coordinator.refused.note(address, reason, text)
            if reason == EXPIRED and coordinator.reign is not None:
                coordinator.reign.outages.on_expired_caller(address)


def _check_unused(path: Path) -> None:
    """Raise OSError if a process listens at a path, which may be outside the locked directory."""
    with (
        socket.socket(socket.AF_UNIX) as probe,
        owner_address(path.parent, path.name) as address,
    ):
        probe.setblocking(False)
        if probe.connect_ex(address) in (0, errno.EAGAIN):
            raise OSError(errno.EADDRINUSE, "another process listens there")


class _Connection(asyncio.Protocol):
    """Connects one asyncio transport to the coordinator. It is the session's `Transport`."""

    _transport: asyncio.Transport

    def __init__(self, listener: WorkerListener) -> None:
        self._listener = listener
        self._attached: tuple[Coordinator, Session] | None = None
        self._linger: asyncio.TimerHandle | None = None
        self._poller: BusyPoller | None = None

    # ------------------------------------------------------------ called by asyncio

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)
        if len(self._listener.connections) >= CONNECTIONS_MAX:
            self.abort()
            return
        self._transport.set_write_buffer_limits(SESSION_BACKLOG_BYTES, SESSION_BACKLOG_BYTES // 4)
        self._listener.connections.add(self)
        coordinator = self._listener.coordinator()
        if coordinator is None:
            self.write(encode_hello(_NOT_OPEN))
            self.close()
            return
        peer = self._listener.peer_of(self._transport)
        if peer.is_same_host and self._listener.may_poll:
            self._poller = BusyPoller(asyncio.get_running_loop(), time.monotonic)
        self._attached = coordinator, coordinator.connect(self, peer)

    def data_received(self, data: bytes) -> None:
        if self._poller is not None:
            self._poller.on_read(len(data))
        if self._attached is not None:
            self._attached[0].on_data(self._attached[1], data)

    def resume_writing(self) -> None:
        if self._attached is not None:
            asyncio.get_running_loop().call_soon(self._attached[0].on_writable, self._attached[1])

    def eof_received(self) -> None:
        self._transport.abort()  # Otherwise asyncio waits for a peer that may never read.

    def connection_lost(self, exc: Exception | None) -> None:
        self._listener.connections.discard(self)
        if self._attached is not None:
            self._attached[0].on_closed(self._attached[1])
        self._attached = None
        if self._linger is not None:
            self._linger.cancel()

    # ------------------------------------------------------------ called by the session

    def write(self, data: bytes) -> None:
        if not self._transport.is_closing():
            self._transport.write(data)
            if self._poller is not None:
                self._poller.on_write()

    def get_write_buffer_size(self) -> int:
        return 0 if self._transport.is_closing() else self._transport.get_write_buffer_size()

    def pause_reading(self) -> None:
        if not self._transport.is_closing():
            self._transport.pause_reading()

    def resume_reading(self) -> None:
        if not self._transport.is_closing():
            self._transport.resume_reading()

    def close(self) -> None:
        if self._transport.is_closing() or self._linger is not None:
            return
        self._linger = asyncio.get_running_loop().call_later(LINGER_S, self.abort)
        with suppress(OSError):  # The peer has gone already.
            self._transport.resume_reading()
            if self._transport.can_write_eof():
                self._transport.write_eof()

    # ------------------------------------------------------------ called by the listener

    def check_trust(self, tls: Tls) -> None:
        """End the session unless the current certificates are certain to admit its worker."""
        secured = self._transport.get_extra_info("ssl_object")
        if self._attached is not None and not tls.still_trusts(secured):
            self._attached[0].cut_off(self._attached[1], _RENEWED)

    def abort(self) -> None:
        """Drop the connection and whatever is buffered."""
        self._transport.abort()
