"""Put the web UI and the HTTP API together for one target: mounted, or on servers of their own."""

from urllib.parse import quote, unquote, urlsplit

lazy from starlette.types import ASGIApp, Receive, Scope, Send

from fusee.base.addresses import WEB_PORT, split_address
from fusee.runtime.late_imports import save_late_modules
from fusee.web.access import AccessPolicy
from fusee.web.api import PREFIX
from fusee.web.api.app import create_api
from fusee.web.server import WebServer
from fusee.web.ui.app import create_ui
lazy from fusee.io.net.tls import ChainEnd
lazy from fusee.runtime.config import EngineConfig
lazy from fusee.web.target import WebTarget


class WebFrontend:
    """The web applications of one target."""

    def __init__(self, target: WebTarget, config: EngineConfig) -> None:
        save_late_modules()  # The engine may have opened before this package was imported (LI-1).
        self._target = target
        self._config = config
        self._servers: list[WebServer] = []
        self._policies: dict[tuple[bool, bool], AccessPolicy] = {}

    def mounted_web(self) -> ASGIApp:
        """Return the web UI and the HTTP API for another application to mount."""
        return _both(self.mounted_ui(), self.mounted_api())

    def mounted_ui(self) -> ASGIApp:
        """Return the web UI for another application to mount."""
        return create_ui(self._target, self._policy(is_mounted=True), self._config.web)

    def mounted_api(self) -> ASGIApp:
        """Return the HTTP API for another application to mount."""
        return create_api(self._target, self._policy(is_mounted=True))

    def _policy(self, *, is_mounted: bool, is_open: bool = False) -> AccessPolicy:
        if (key := (is_mounted, is_open)) not in self._policies:
            web, public_url = self._config.web, self._config.public_url
            policy = AccessPolicy(
                web, is_mounted=is_mounted, public_url=public_url, is_open=is_open
            )
            self._policies[key] = policy
        return self._policies[key]

    def open(self) -> None:
        """Serve what the settings `ui` and `api` ask for. Raises `ConfigError` or `OSError`."""
        ui_address, api_address = address_of(self._config.ui), address_of(self._config.api)
        for address in dict.fromkeys((ui_address, api_address)):
            if address is not None:
                self.serve(address, ui=address == ui_address, api=address == api_address)

    @property
    def chain_end(self) -> ChainEnd | None:
        """When the certificate of its ports expires; None unless it serves HTTPS."""
        return next((one.tls.chain_end for one in self._servers if one.tls is not None), None)

    def serve_ui(self, address: tuple[str, int]) -> str:
        """Serve the web UI alone; see `serve`."""
        return self.serve(address, ui=True, api=False)

    def serve(self, address: tuple[str, int], *, ui: bool, api: bool, is_open: bool = False) -> str:
        """Serve the UI, the API or both, and return the URL. Raises `ConfigError` or `OSError`.

        With `is_open`, clients on this machine need no default token.
        """
        web, policy = self._config.web, self._policy(is_mounted=False, is_open=is_open)
        app = create_ui(self._target, policy, web) if ui else create_api(self._target, policy)
        if ui and api:
            app = _both(app, create_api(self._target, policy))
        if root := unquote(urlsplit(self._config.public_url or "").path).rstrip("/"):
            app = _below(root, app)
        server = WebServer(app, address, web, policy)
        self._servers.append(server)
        if policy.default_token is not None:
            url = server.url + quote(root)
            ui_url, api_url = url if ui else None, url + PREFIX if api else None
            policy.default_token.print_access(ui_url=ui_url, api_url=api_url)
        return server.url

    async def close(self) -> None:
        """Stop the servers, also after `open` has failed. Their last requests may finish."""
        servers, self._servers = self._servers, []
        for server in servers:
            server.close()
        for server in servers:
            await server.wait_closed()


def address_of(setting: str | bool) -> tuple[str, int] | None:
    """Return the address that the setting `ui` or `api` names, or None if it is off."""
    if setting is False:
        return None
    return split_address("127.0.0.1" if setting is True else setting, WEB_PORT)


def _both(ui: ASGIApp, api: ASGIApp) -> ASGIApp:
    async def serve(scope: Scope, receive: Receive, send: Send) -> None:
        root = scope.get("root_path", "")
        is_api = scope.get("path", "").startswith(f"{root}{PREFIX}/")  # A lifespan has no path.
        await (api if is_api else ui)(scope, receive, send)

    return serve


def _below(root: str, app: ASGIApp) -> ASGIApp:
    """Serve an application below a path, whether or not a request has that path in front.

    A proxy should pass the path unchanged, because nginx decodes `%2F` when it removes a prefix.
    """

    async def serve(scope: Scope, receive: Receive, send: Send) -> None:
        path: str = scope["path"]
        # With the root "/api", the path "/api/v1/runs" only seems to have it.
        is_bare_api = path.startswith(f"{PREFIX}/") and not path.startswith(f"{root}{PREFIX}/")
        has_root = path.startswith(f"{root}/") and not is_bare_api
        scope = {**scope, "root_path": root, "path": path if has_root else root + path}
        await app(scope, receive, send)

    return serve
