"""Serve an ASGI application with uvicorn, in a thread and on an event loop of its own.

Rendering and HTTP then never run on the application's loop, and the application keeps its signal
handlers and its logging configuration.
"""

import asyncio
import threading

import uvicorn
lazy from starlette.types import ASGIApp

from fusee.base.addresses import join_address
from fusee.base.errors import ConfigError
from fusee.base.limits import WEB_CONNECTIONS_MAX
from fusee.web.access import AUTHENTICATION_SETTINGS, AccessPolicy, is_loopback
from fusee.web.events import THREAD
from fusee.web.listener import WebListener, WebLoop
from fusee.web.protocol import WebProtocol
from fusee.web.tls import WebTls
lazy from fusee.runtime.config import WebConfig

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
        tls = self.tls = WebTls.load(config)
        settings = uvicorn.Config(
            app,
            interface="asgi3",
            http=WebProtocol,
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
        with listener, asyncio.Runner(loop_factory=WebLoop) as runner:
            if self.tls is not None:
                runner.get_loop().call_soon(self.tls.watch)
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
