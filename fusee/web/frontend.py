"""Put the web UI and the HTTP API together for one target: mounted, or on servers of their own."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.addresses import WEB_PORT, split_address
from fusee.web.access import AccessPolicy
from fusee.web.api.app import create_api
from fusee.web.server import WebServer

if TYPE_CHECKING:
    from starlette.types import ASGIApp

    from fusee.runtime.config import EngineConfig
    from fusee.web.target import WebTarget


class WebFrontend:
    """The web applications of one target."""

    def __init__(self, target: WebTarget, config: EngineConfig) -> None:
        self._target = target
        self._config = config
        self._servers: list[WebServer] = []

    def mounted_api(self) -> ASGIApp:
        """Return the HTTP API for another application to mount."""
        return create_api(self._target, self._policy(is_mounted=True))

    def _policy(self, *, is_mounted: bool) -> AccessPolicy:
        config = self._config
        return AccessPolicy(config.web, is_mounted=is_mounted, public_url=config.public_url)

    def open(self) -> None:
        """Serve what the settings `ui` and `api` ask for. Raises `ConfigError` or `OSError`."""
        web, policy = self._config.web, self._policy(is_mounted=False)
        if (address := _address_of(self._config.api)) is not None:
            self._servers.append(WebServer(create_api(self._target, policy), address, web, policy))

    async def close(self) -> None:
        """Stop the servers, also after `open` has failed. Their last requests may finish."""
        servers, self._servers = self._servers, []
        for server in servers:
            server.close()
        for server in servers:
            await server.wait_closed()


def _address_of(setting: str | bool) -> tuple[str, int] | None:
    if setting is False:
        return None
    return split_address("127.0.0.1" if setting is True else setting, WEB_PORT)
