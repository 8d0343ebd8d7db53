"""Connect to a server over a Unix socket, or over TCP with or without mutual TLS."""

import asyncio
import os
import ssl
from pathlib import Path

from fusee.admin.socket.address import owner_address
from fusee.base.addresses import SERVER_PORT, ServerUrl, is_loopback, split_address
from fusee.base.errors import ConfigError
from fusee.io.host import fork
from fusee.io.net.tls import Tls, TlsFiles, names_of
from fusee.runtime.config import WorkerConfig, tls_files_of
from fusee.wire.certificate_roles import check_server_certificate
from fusee.worker.transport import ConnectFailed, Receiver


class SocketConnector:
    """Implements `Connector` with the sockets of the running event loop."""

    def __init__(self, url: ServerUrl, settings: WorkerConfig) -> None:
        """Raises `ConfigError` or `TlsRefused`."""
        self.addresses = url.addresses
        self._is_unix = url.is_unix
        self.tls = None if url.is_unix else _load_tls(url, settings)

    async def connect(self, address: str, receiver: Receiver) -> asyncio.Transport:
        """See `Connector.connect`."""
        try:
            if self._is_unix:
                return await _connect_unix(Path(address), receiver)
            return await self._connect_tcp(address, receiver)
        except ssl.SSLCertVerificationError as error:
            text = f"the server's certificate is refused ({error.verify_message}); check ca_file"
            raise ConnectFailed(text, is_final=True) from None
        except ssl.SSLError as error:
            raise ConnectFailed(f"the TLS handshake failed ({error.reason or error})") from None
        except PermissionError:
            text = "permission denied; run as the server's user, or see server.share_socket"
            raise ConnectFailed(text, is_final=self._is_unix) from None
        except FileNotFoundError, ConnectionRefusedError:
            raise ConnectFailed("no server listens there; start `fusee server`") from None
        except OSError as error:
            is_known = error.errno is not None and error.errno > 0
            text = os.strerror(error.errno or 0) if is_known else str(error)
            raise ConnectFailed(text or "the connection was closed during the handshake") from None

    async def _connect_tcp(self, address: str, receiver: Receiver) -> asyncio.Transport:
        host, port = split_address(address, SERVER_PORT)
        connect, tls = asyncio.get_running_loop().create_connection, self.tls
        if tls is None:
            return (await connect(lambda: _Protocol(receiver), host, port))[0]
        transport, _ = await connect(lambda: _Protocol(receiver), host, port, ssl=tls.calling)
        shown = names_of(transport.get_extra_info("peercert") or {})
        if (refusal := check_server_certificate(tls.names, shown)) is not None:
            transport.abort()
            raise ConnectFailed(refusal, is_final=True)
        return transport


async def _connect_unix(path: Path, receiver: Receiver) -> asyncio.Transport:
    with owner_address(path.parent, path.name) as address:
        loop = asyncio.get_running_loop()
        transport, _ = await loop.create_unix_connection(lambda: _Protocol(receiver), address)
    return transport


class _Protocol(asyncio.Protocol):
    """Passes a connection's events on, and keeps its socket out of forked children.

    A child that kept the socket open would hide the death of this process from the server.
    """

    def __init__(self, receiver: Receiver) -> None:
        self._receiver = receiver
        self._fd = -1

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        if (socket := transport.get_extra_info("socket")) is not None:
            self._fd = socket.fileno()
            fork.keep_from_children(self._fd)

    def data_received(self, data: bytes) -> None:
        self._receiver.data_received(data)

    def connection_lost(self, exc: Exception | None) -> None:
        fork.forget(self._fd)
        self._receiver.connection_lost(exc)


def _load_tls(url: ServerUrl, settings: WorkerConfig) -> Tls | None:
    named = settings.cert_file, settings.key_file, settings.ca_file
    files = tls_files_of("worker", settings.certificates, *named)
    if files is not None:
        return Tls(TlsFiles(*files))
    for address in () if settings.plain else url.addresses:
        if not is_loopback(split_address(address, SERVER_PORT)[0]):
            raise ConfigError(
                f"the server {address} is on another machine, and there is no certificate: set"
                " worker.certificates, or worker.cert_file, key_file and ca_file. Where the network"
                " is secured otherwise, set worker.plain = true"
            )
    return None
