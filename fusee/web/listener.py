"""The listening socket of Fusee's own web server, which bounds the descriptors of its clients.

uvicorn's limit applies only once a connection has sent a request, and does not know the process's
limit on open files. This socket refuses a connection as it accepts it.
"""

import asyncio
import resource
import socket
from contextlib import suppress
from typing import Any

from fusee.base.addresses import join_address
from fusee.base.limits import WEB_CONNECTIONS_MAX
from fusee.base.logging import logger
from fusee.io.host import fork
from fusee.io.net.acceptor import ProtocolServer

LOGGER = logger("fusee.web")
RESERVED_DESCRIPTORS = 256
"""Web clients leave this many to the log, the peers and the probes, or half of a low limit."""
_REFUSAL = (
    b"HTTP/1.1 503 Service Unavailable\r\nretry-after: 1\r\nconnection: close\r\n"
    b"content-type: text/plain\r\ncontent-length: 21\r\n\r\ntoo many connections\n"
)


class WebLoop(asyncio.SelectorEventLoop):
    """The web server's event loop. It makes uvicorn accept as Fusee's other listeners do."""

    async def create_server(self, protocol_factory: Any, *_: Any, **options: Any) -> Any:
        """Serve the socket that uvicorn was given."""
        listener: socket.socket = options["sock"]
        listener.listen(options["backlog"])
        return ProtocolServer(listener, "the web server", protocol_factory, options["ssl"])


class WebListener(socket.socket):
    """Listens at an address. Serve it on a `WebLoop`, which calls its `accept`.

    Raises:
        OSError: The address cannot be bound.
    """

    def __init__(self, host: str, port: int, *, uses_tls: bool) -> None:
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        try:
            bound = socket.create_server((host, port), family=family)
        except OSError as error:
            text = f"cannot serve HTTP at {join_address(host, port)}: {error.strerror}"
            raise OSError(error.errno, text) from None
        super().__init__(family, bound.type, bound.proto, bound.detach())
        fork.keep_from_children(self.fileno())
        self._uses_tls = uses_tls
        self._connections: list[socket.socket] = []

    def accept(self) -> tuple[socket.socket, Any]:
        """Return the next connection. Raises `ConnectionAbortedError` after refusing one."""
        connection, address = super().accept()
        problem = self._problem_of(connection)
        if problem is None:
            self._connections.append(connection)
            return connection, address
        LOGGER.diagnose(
            "connections-not-accepted",
            "the web server refuses connections: %s",
            problem,
            subject=problem,
        )
        with connection, suppress(OSError):
            if not self._uses_tls:
                connection.setblocking(False)
                connection.send(_REFUSAL)
                connection.recv(65_536)  # Closing with an unread request would reset the client.
        raise ConnectionAbortedError  # The `Acceptor` skips such a connection.

    def _problem_of(self, connection: socket.socket) -> str | None:
        # The system hands out the lowest free number. Web clients never keep one of the highest,
        # however many servers the process has and whatever else it has open.
        limit, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
        reserved = min(RESERVED_DESCRIPTORS, limit // 2)
        if limit != resource.RLIM_INFINITY and connection.fileno() >= limit - reserved:
            return (
                f"the process may open {limit:,} files, and keeps the last {reserved} for the"
                " engine; raise the limit with `ulimit -n`, or LimitNOFILE under systemd"
            )
        if len(self._connections) >= WEB_CONNECTIONS_MAX:
            self._connections = [one for one in self._connections if one.fileno() >= 0]
        if len(self._connections) >= WEB_CONNECTIONS_MAX:
            return f"{WEB_CONNECTIONS_MAX:,} are open, which is its limit"
        return None
