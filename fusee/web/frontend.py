"""Put the web UI and the HTTP API together for one target: mounted, or on servers of their own."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.addresses import WEB_PORT, split_address
from fusee.web.access import AccessPolicy
from fusee.web.api import PREFIX
from fusee.web.api.app import create_api
from fusee.web.server import WebServer
from fusee.web.ui.app import create_ui

if TYPE_CHECKING:
    from starlette.types import ASGIApp, Receive, Scope, Send

    from fusee.runtime.config import EngineConfig
    from fusee.web.target import WebTarget


class WebFrontend:
    """The web applications of one target."""

    def __init__(self, target: WebTarget, config: EngineConfig) -> None:
        self._target = target
        self._config = config
        self._servers: list[WebServer] = []

    def mounted_ui(self) -> ASGIApp:
        """Return the web UI for another application to mount."""
        return create_ui(self._target, self._policy(is_mounted=True), self._config.web)

    def mounted_api(self) -> ASGIApp:
        """Return the HTTP API for another application to mount."""
        return create_api(self._target, self._policy(is_mounted=True))

    def _policy(self, *, is_mounted: bool) -> AccessPolicy:
        config = self._config
        return AccessPolicy(config.web, is_mounted=is_mounted, public_url=config.public_url)

    def open(self) -> None:
        """Serve what the settings `ui` and `api` ask for. Raises `ConfigError` or `OSError`."""
        web, policy = self._config.web, self._policy(is_mounted=False)
        ui_address, api_address = _address_of(self._config.ui), _address_of(self._config.api)
        apps: dict[tuple[str, int], ASGIApp] = {}
        if ui_address is not None:
            apps[ui_address] = create_ui(self._target, policy, web)
        if api_address is not None:
            api = create_api(self._target, policy)
            apps[api_address] = _both(apps[api_address], api) if api_address in apps else api
        for address, app in apps.items():
            self._servers.append(WebServer(app, address, web, policy))

    def serve_ui(self, address: tuple[str, int]) -> str:
        """Serve the web UI at an address, and return its URL. Raises `ConfigError` or `OSError`."""
        web, policy = self._config.web, self._policy(is_mounted=False)
        server = WebServer(create_ui(self._target, policy, web), address, web, policy)
        self._servers.append(server)
        return server.url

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


def _both(ui: ASGIApp, api: ASGIApp) -> ASGIApp:
    async def serve(scope: Scope, receive: Receive, send: Send) -> None:
        await (api if scope["path"].startswith(f"{PREFIX}/") else ui)(scope, receive, send)

    return serve
