"""Serve an ASGI application with uvicorn, in a thread and on an event loop of its own.

Rendering and HTTP then never run on the application's loop, and the application keeps its signal
handlers and its logging configuration.
"""

from __future__ import annotations

import asyncio
import ssl
import threading
from typing import TYPE_CHECKING, Any

import uvicorn

from fusee.base.addresses import join_address
from fusee.base.errors import ConfigError
from fusee.base.limits import WEB_CONNECTIONS_MAX
from fusee.io.net.tls import presented_chain_end
from fusee.web.access import AUTHENTICATION_SETTINGS, is_loopback
from fusee.web.events import THREAD
from fusee.web.guard import CERTIFICATE_KEY
from fusee.web.listener import WebListener

if TYPE_CHECKING:
    from starlette.types import ASGIApp, Receive, Scope, Send

    from fusee.io.net.tls import ChainEnd
    from fusee.runtime.config import WebConfig
    from fusee.web.access import AccessPolicy

GRACE_S = 1
"""How long closing waits for the responses that are being sent."""
CLOSE_S = 3.0
_POLL_S = 0.02


class WebServer:
    """Listens at one address from its creation until it is closed.

    Raises:
        ConfigError: Other machines could reach the address and no authentication is configured, or
            the TLS files cannot be used.
        OSError: The address cannot be bound.
    """

    def __init__(
        self, app: ASGIApp, address: tuple[str, int], config: WebConfig, policy: AccessPolicy
    ) -> None:
        host = address[0]
        if not is_loopback(host) and not policy.authenticates:
            raise ConfigError(
                f"other machines can reach {join_address(*address)}, and no authentication is"
                f" configured; set {AUTHENTICATION_SETTINGS}, or use 127.0.0.1"
            )
        tls, self.chain_end = _load_tls(config)
        settings = uvicorn.Config(
            app,
            interface="asgi3",
            ws="none",
            lifespan="off",
            log_config=None,
            proxy_headers=False,  # The policy needs the address of the peer itself.
            server_header=False,
            limit_concurrency=WEB_CONNECTIONS_MAX,
            timeout_graceful_shutdown=GRACE_S,
        )
        settings.load()
        settings.ssl = tls
        _adapt_protocol(settings)
        self._server = uvicorn.Server(settings)
        listener = WebListener(*address, uses_tls=tls is not None)
        self.url = f"http{'s' if tls else ''}://{join_address(host, listener.getsockname()[1])}"
        """The address of the server, with the port that it has bound."""
        self._thread = threading.Thread(
            target=self._run, args=(listener,), name="fusee-web", daemon=True
        )
        self._thread.start()

    def _run(self, listener: WebListener) -> None:
        THREAD.server = self._server
        with listener, asyncio.Runner(loop_factory=asyncio.SelectorEventLoop) as runner:
            runner.run(self._server.serve([listener]))

    def close(self) -> None:
        """Ask the server to stop. This does not block."""
        self._server.should_exit = True

    async def wait_closed(self) -> None:
        """Wait for the server's thread to end, for at most `CLOSE_S`.

        This polls, because the default executor is gone when an engine closes at exit.
        """
        for _ in range(round(CLOSE_S / _POLL_S)):
            if not self._thread.is_alive():
                return
            await asyncio.sleep(_POLL_S)


def _adapt_protocol(settings: uvicorn.Config) -> None:
    """Keep URLs out of the log, and pass on the name in a client's certificate.

    URLs may have completion tokens, and an open page polls. uvicorn's own setting changes a logger
    that the application's server uses too. uvicorn does not put certificates into the scope.
    """
    create_protocol: Any = settings.http_protocol_class

    def create_adapted_protocol(**arguments: Any) -> Any:
        protocol = create_protocol(**arguments)
        protocol.access_log = False
        app: ASGIApp = protocol.app

        async def serve(scope: Scope, receive: Receive, send: Send) -> None:
            certificate: Any = protocol.transport.get_extra_info("peercert") or {}
            await app({**scope, CERTIFICATE_KEY: _name_in(certificate)}, receive, send)

        if settings.ssl is not None:
            protocol.app = serve
        return protocol

    vars(settings)["http_protocol_class"] = create_adapted_protocol


def _name_in(certificate: dict[str, Any]) -> str:
    """Return a certificate's common name, or else its first alternative name."""
    subject = [pair for part in certificate.get("subject", ()) for pair in part]
    common = [value for key, value in subject if key == "commonName"]
    alternative = [value for _, value in certificate.get("subjectAltName", ())]
    return str(next(iter(common + alternative), ""))


def _load_tls(config: WebConfig) -> tuple[ssl.SSLContext | None, ChainEnd | None]:
    if not (config.cert_file or config.key_file or config.client_ca_file):
        return None, None
    if not (config.cert_file and config.key_file):
        raise ConfigError("HTTPS and client certificates need both web.cert_file and web.key_file")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    files = f"web.cert_file {config.cert_file} and web.key_file {config.key_file}"
    try:
        context.load_cert_chain(config.cert_file, config.key_file, password="")
        chain_end = presented_chain_end(context)
        if config.client_ca_file:
            files = f"web.client_ca_file {config.client_ca_file}"
            context.load_verify_locations(config.client_ca_file)
            context.verify_mode = ssl.CERT_REQUIRED
    except OSError as error:
        raise ConfigError(
            f"cannot load {files} ({error.strerror}); use PEM files, and a key without a password"
            " that belongs to the certificate"
        ) from None
    return context, chain_end
