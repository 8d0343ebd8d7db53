"""Decide who may use the web UI and the HTTP API, from a request's address and headers."""

from __future__ import annotations

import base64
import hmac
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from fusee.base.errors import ConfigError

if TYPE_CHECKING:
    from collections.abc import Mapping

    from fusee.runtime.config import StrPath, WebConfig

TOKEN_LENGTH_MIN = 16
_PROXY_HEADERS = ("forwarded", "x-forwarded-for", "x-real-ip")
_SAFE_METHODS = ("GET", "HEAD")
AUTHENTICATION_SETTINGS = "web.token_file, web.client_ca_file or web.proxy_header"


class AccessDenied(Exception):
    """A request is refused before it reaches an application. `status` is the HTTP status."""

    def __init__(self, status: int, message: str) -> None:
        super().__init__(message)
        self.status = status


def parse_ip(host: str) -> IPv4Address | IPv6Address | None:
    """Return the IP address that a text spells, or None for a name."""
    try:
        address = ip_address(host)
    except ValueError:
        return None
    return (address.ipv4_mapped or address) if isinstance(address, IPv6Address) else address


def is_loopback(host: str) -> bool:
    """Return whether an address or name means this machine."""
    address = parse_ip(host)
    return host.lower() == "localhost" if address is None else address.is_loopback


def _host_name(authority: str) -> str:
    """Return the name in "host:port" or in a URL, in lower case, or "" if it is malformed."""
    try:
        name = urlsplit(authority if "//" in authority else f"//{authority}").hostname
    except ValueError:
        return ""
    return (name or "").removesuffix(".")


def _read_tokens(path: StrPath) -> list[bytes]:
    """Return the tokens of a file that has one on each line."""
    advice = "write a token into it, for example with: openssl rand -hex 32"
    try:
        lines = Path(path).read_text("utf-8-sig").splitlines()
    except OSError as error:
        raise ConfigError(f"cannot read web.token_file {path}: {error.strerror}") from None
    except UnicodeError:
        raise ConfigError(f"web.token_file {path} is not UTF-8; {advice}") from None
    tokens = [text for line in lines if (text := line.strip()) and not text.startswith("#")]
    if not tokens or min(map(len, tokens)) < TOKEN_LENGTH_MIN:
        raise ConfigError(
            f"web.token_file {path} needs tokens of at least {TOKEN_LENGTH_MIN} characters, one"
            f" on each line; {advice}"
        )
    return [token.encode() for token in tokens]


def _presented_token(authorization: str) -> bytes:
    """Return a bearer token, or the password of basic authentication, which browsers ask for."""
    scheme, _, credentials = authorization.strip().partition(" ")
    if scheme.lower() == "bearer":
        return credentials.strip().encode("latin-1")
    try:
        return base64.b64decode(credentials).partition(b":")[2].strip()
    except ValueError:
        return b""


class AccessPolicy:
    """The checks of one application.

    Args:
        config: The `[web]` settings.
        is_mounted: Whether another server serves the application. Only Fusee's own server checks
            client certificates, and only another application can vouch for its users.
        public_url: The address under which users reach the application, if it is configured.

    Raises:
        ConfigError: The settings contradict each other, or the token file cannot be used.
    """

    def __init__(
        self, config: WebConfig, *, is_mounted: bool, public_url: str | None = None
    ) -> None:
        if bool(config.proxy_header) != bool(config.trusted_proxies):
            raise ConfigError("web.proxy_header and web.trusted_proxies belong together: give both")
        self._tokens = _read_tokens(config.token_file) if config.token_file else []
        self._proxy_header = (config.proxy_header or "").lower()
        self._proxies = [ip_network(one, strict=False) for one in config.trusted_proxies]
        self._hosts = {_host_name(one) for one in (*config.hosts, public_url) if one}
        self._is_authenticated_below = (
            config.trust_application if is_mounted else config.client_ca_file is not None
        )
        self._is_configured = bool(self._tokens or self._proxies or config.client_ca_file)

    @property
    def authenticates(self) -> bool:
        """Whether the settings name a way to authenticate clients."""
        return self._is_configured or self._is_authenticated_below

    @property
    def takes_tokens(self) -> bool:
        """Whether a client can authenticate with a token."""
        return bool(self._tokens)

    def check_site(self, method: str, headers: Mapping[str, str]) -> None:
        """Refuse a request that a page of another site may have made a browser send.

        Such a page can point its own name at this server, so an unknown name in `Host` is refused.
        It cannot do that with an IP address or `localhost`.
        """
        authority = headers.get("host", "")
        host = _host_name(authority)
        if not host or not (host == "localhost" or parse_ip(host) or host in self._hosts):
            text = f"the host name {host!r} is not known here; add it to the setting web.hosts"
            raise AccessDenied(421, text)
        origin = headers.get("origin")
        site = headers.get("sec-fetch-site", "same-origin")
        if origin is not None and not self._is_own_origin(origin.lower(), authority.lower()):
            raise AccessDenied(403, "requests from a page of another origin are refused")
        if site not in ("same-origin", "none") and (
            method not in _SAFE_METHODS or headers.get("sec-fetch-mode") != "navigate"
        ):
            raise AccessDenied(403, "requests from a page of another site are refused")

    def _is_own_origin(self, origin: str, authority: str) -> bool:
        """A proxy may have replaced `Host`, so a configured name counts too."""
        origin_authority = origin.partition("://")[2]
        is_configured = origin_authority in self._hosts and not is_loopback(origin_authority)
        return origin_authority == authority or is_configured

    def authenticate(self, client: str | None, headers: Mapping[str, str]) -> None:
        """Refuse a client that passes none of the configured methods of authentication.

        Without any method, only a client on this machine is accepted.
        """
        if self._is_authenticated_below:
            return
        if not self._is_configured:
            is_forwarded = any(name in headers for name in _PROXY_HEADERS)
            if client is not None and is_loopback(client) and not is_forwarded:
                return
            raise AccessDenied(
                403,
                "without authentication, only clients on the server's own machine are served; set"
                f" {AUTHENTICATION_SETTINGS}, or web.trust_application for a mounted application",
            )
        presented = _presented_token(headers.get("authorization", ""))
        if any(hmac.compare_digest(presented, token) for token in self._tokens):
            return
        address = parse_ip(client or "")
        is_from_proxy = address is not None and any(address in one for one in self._proxies)
        if is_from_proxy and headers.get(self._proxy_header, "").strip():
            return
        if self._tokens:
            raise AccessDenied(
                401,
                "a valid token is needed: send `Authorization: Bearer TOKEN`, or enter it as the"
                " password in a browser",
            )
        raise AccessDenied(403, "the request is not authenticated by a trusted proxy")
