"""Decide who may use the web UI and the HTTP API, from a request's address and headers."""

import base64
import re
from collections.abc import Mapping
from functools import lru_cache
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network
from urllib.parse import urlsplit

from fusee.base.errors import ConfigError
from fusee.base.names import storable_name
from fusee.web.default_token import COOKIE, DefaultToken
from fusee.web.identity import ALL_ROLES, AccessDenied, Identity, Role, parse_roles
from fusee.web.token_file import TokenFile
lazy from fusee.runtime.config import WebConfig

_PROXY_HEADERS = frozenset(("forwarded", "x-forwarded-for", "x-real-ip"))
_SAFE_METHODS = ("GET", "HEAD")
LOCAL_NAME = "localhost"
"""The name of every client if no authentication is configured."""
AUTHENTICATION_SETTINGS = "web.token_file, web.client_ca_file or web.proxy_header"


@lru_cache(maxsize=256)
def parse_ip(host: str) -> IPv4Address | IPv6Address | None:
    """Return the IP address that a text spells, or None for a name."""
    try:
        address = ip_address(host)
    except ValueError:
        return None
    return (address.ipv4_mapped or address) if isinstance(address, IPv6Address) else address


@lru_cache(maxsize=256)
def is_loopback(host: str) -> bool:
    """Return whether an address or name means this machine."""
    address = parse_ip(host)
    return host.lower() == "localhost" if address is None else address.is_loopback


@lru_cache(maxsize=256)
def _host_name(authority: str) -> str:
    """Return the name in "host:port" or in a URL, in lower case, or "" if it is malformed."""
    try:
        name = urlsplit(authority if "//" in authority else f"//{authority}").hostname
    except ValueError:
        return ""
    return (name or "").removesuffix(".")


def _origin_authority(setting: str) -> str:
    """Return a configured "host:port" or URL as a browser writes it in `Origin`, after "://"."""
    scheme, _, rest = setting.lower().rpartition("://")
    default_port = {"http": ":80$", "https": ":443$"}.get(scheme, ":(80|443)$")
    return re.sub(default_port, "", rest.partition("/")[0])


def _presented_token(authorization: str) -> bytes:
    """Return a bearer token, or the password of basic authentication, which browsers ask for."""
    scheme, _, credentials = authorization.strip().partition(" ")
    if scheme.lower() == "bearer":
        return credentials.strip().encode("latin-1")
    try:
        return base64.b64decode(credentials).partition(b":")[2].strip()
    except ValueError:
        return b""


def _presented_passes(cookies: str) -> list[bytes]:
    """Return the values of Fusee's cookie. A browser sends one for each path that matches."""
    pairs = (one.strip().partition("=") for one in cookies.split(";"))
    return [value.encode("latin-1") for name, _, value in pairs if name == COOKIE]


def _header_text(value: str) -> str:
    """Return the text of a header. Servers decode it as Latin-1, but proxies mostly send UTF-8."""
    try:
        return value.encode("latin-1").decode()
    except UnicodeError:
        return value


class AccessPolicy:
    """The checks of one application.

    Args:
        config: The `[web]` settings.
        is_mounted: Whether another server serves the application. Only Fusee's own server checks
            client certificates, and only another application can vouch for its users.
        public_url: The address under which users reach the application, if it is configured.
        is_open: Whether clients on this machine need no credential unless authentication is
            configured. Only `fusee dev` asks for that.

    Raises:
        ConfigError: The settings contradict each other, or the token file cannot be used.
    """

    def __init__(
        self,
        config: WebConfig,
        *,
        is_mounted: bool,
        public_url: str | None = None,
        is_open: bool = False,
    ) -> None:
        if bool(config.proxy_header) != bool(config.trusted_proxies):
            raise ConfigError("web.proxy_header and web.trusted_proxies belong together: give both")
        self._tokens = TokenFile(config.token_file) if config.token_file else None
        self._roles = {
            name.casefold(): parse_roles(words, f"web.roles, entry {name!r}")
            for name, words in (config.roles or {}).items()
        }
        self._proxy_header = (config.proxy_header or "").lower()
        self._proxies = [ip_network(one, strict=False) for one in config.trusted_proxies]
        addresses = [one for one in (*config.hosts, public_url) if one]
        self._hosts = {_host_name(one) for one in addresses} - {""}
        origins = {*self._hosts, *map(_origin_authority, addresses)}
        # Another program may serve pages at this machine's default port.
        self._origins = {one for one in origins if not is_loopback(one)}
        self._is_authenticated_below = (
            config.trust_application if is_mounted else config.client_ca_file is not None
        )
        self._is_configured = bool(self._tokens or self._proxies or config.client_ca_file)
        self.is_mounted, self.public_url = is_mounted, public_url
        self.default_token = None if self.authenticates or is_open else DefaultToken()
        """The credential that takes the place of a configured method."""

    @property
    def authenticates(self) -> bool:
        """Whether the settings name a way to authenticate clients."""
        return self._is_configured or self._is_authenticated_below

    def check_site(self, method: str, headers: Mapping[str, str]) -> None:
        """Refuse a request that a page of another site may have made a browser send.

        Such a page can point its own name at this server, so an unknown name in `Host` is refused.
        It cannot do that with an IP address or `localhost`.
        """
        host = _host_name(headers.get("host", ""))
        if not self._is_known(host):
            text = f"the host name {host!r} is not known here; add it to the setting web.hosts"
            raise AccessDenied(421, text)
        origin = headers.get("origin")
        site = headers.get("sec-fetch-site", "same-origin")
        if origin is not None and not self._is_own_origin(origin.lower(), headers):
            raise AccessDenied(
                403,
                "requests from a page of another origin are refused; behind a proxy, add the name"
                " and the port that browsers use to the setting web.hosts",
            )
        if site not in ("same-origin", "none") and (
            method not in _SAFE_METHODS or headers.get("sec-fetch-mode") != "navigate"
        ):
            raise AccessDenied(403, "requests from a page of another site are refused")

    def _is_known(self, host: str) -> bool:
        return bool(host) and (host == "localhost" or bool(parse_ip(host)) or host in self._hosts)

    def _is_own_origin(self, origin: str, headers: Mapping[str, str]) -> bool:
        """A proxy may have replaced `Host` or dropped its port, so `Origin` may differ from it."""
        authority = origin.partition("://")[2]
        if authority == headers["host"].lower() or authority in self._origins:
            return True
        # Only the browser can set this header. It compares the page with the URL that it asks for.
        is_same = headers.get("sec-fetch-site") == "same-origin"
        return is_same and self._is_known(_host_name(authority))

    def authenticate(
        self, client: str | None, headers: Mapping[str, str], vouched_name: str = ""
    ) -> Identity:
        """Return who a client is, or refuse one that passes no configured method.

        A token counts first, then a proxy's header, then `vouched_name`: the name in the client's
        certificate, or that of the mounting application's user. Without any method, a client needs
        the default token.
        """
        if self._tokens is not None:
            token = self._tokens.find(_presented_token(headers.get("authorization", "")))
            if token is not None:
                roles = self._roles_of(token.name) if token.roles is None else token.roles
                return Identity(token.name, roles)
        address = parse_ip(client or "")
        is_from_proxy = address is not None and any(address in one for one in self._proxies)
        if is_from_proxy and (user := headers.get(self._proxy_header, "").strip()):
            return self._named(_header_text(user))
        if self._is_authenticated_below:
            return self._named(vouched_name)
        if (default := self.default_token) is not None:
            presented = _presented_token(headers.get("authorization", ""))
            if default.accepts(presented) or any(
                map(default.accepts, _presented_passes(headers.get("cookie", "")))
            ):
                return self._named(LOCAL_NAME)
            raise AccessDenied(
                401,
                "a valid token is needed: open the link that Fusee has printed, or send"
                " `Authorization: Bearer TOKEN`, or enter the token as the password in a browser."
                " It is in ~/.local/state/fusee/web-token of the user that runs Fusee. If the"
                " application that mounts Fusee authenticates its users, set web.trust_application",
            )
        if not self._is_configured:
            is_forwarded = not _PROXY_HEADERS.isdisjoint(headers)
            if client is not None and is_loopback(client) and not is_forwarded:
                return self._named(LOCAL_NAME)
            raise AccessDenied(
                403,
                "without authentication, `fusee dev` serves only clients on its own machine; set"
                f" {AUTHENTICATION_SETTINGS}",
            )
        if self._tokens is not None:
            raise AccessDenied(
                401,
                "a valid token is needed: send `Authorization: Bearer TOKEN`, or enter it as the"
                " password in a browser",
            )
        raise AccessDenied(403, "the request is not authenticated by a trusted proxy")

    def _named(self, name: str) -> Identity:
        return Identity(storable_name(name), self._roles_of(name))

    def _roles_of(self, name: str) -> frozenset[Role]:
        if not self._roles:
            return ALL_ROLES
        return self._roles.get(name.casefold(), self._roles.get("*", frozenset()))
