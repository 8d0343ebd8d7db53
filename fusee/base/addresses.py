"""Parse and format the network addresses of replicas and servers."""

import re
from ipaddress import ip_address
from typing import NamedTuple

from fusee.base.patterns import lazy_pattern

PORT = 7001
"""The default port of a replica."""
SERVER_PORT = 7002
"""The default port at which a server accepts workers."""
HEALTH_PORT = 7003
"""The default port of the health server."""
WEB_PORT = 7118
"""The default port of the web UI and the HTTP API."""
_URL = lazy_pattern(r"(?:fusee|tcp)://([^/]*)/?", re.IGNORECASE)
_SERVER_URL = re.compile(r"(fusee(?:\+\w+)?):(/.*)", re.IGNORECASE | re.DOTALL)
_URL_FORMS = "write fusee://HOST[:PORT][,HOST[:PORT]...] or fusee+unix:///path/to/server.sock"


class ServerUrl(NamedTuple):
    """Where a worker or client finds its server."""

    addresses: tuple[str, ...]
    """One `HOST:PORT` for each server of the group, or the path of a Unix socket."""
    is_unix: bool


def is_written_as_url(text: str) -> bool:
    """Return whether a text begins like the URL of a server, even if it is malformed."""
    return _SERVER_URL.fullmatch(text.strip()) is not None


def parse_server_url(text: str) -> ServerUrl | None:
    """Return the addresses in a URL, or None for the path of a directory. Raises ValueError."""
    url = _SERVER_URL.fullmatch(text.strip())
    if url is None:
        return None
    scheme, rest = url[1].lower(), url[2].removeprefix("//")
    if not url[2].startswith("//"):
        raise ValueError(f"{text!r} lacks a slash; {_URL_FORMS}, as a str and not as a Path")
    if scheme == "fusee+unix" and rest.startswith("/") and not rest.endswith("/"):
        return ServerUrl((rest,), is_unix=True)
    rest = rest.removesuffix("/")
    if scheme != "fusee" or not all(rest.split(",")) or set(rest) & set("/?#"):
        raise ValueError(f"{text!r} is not the URL of a server; {_URL_FORMS}")
    hosts = (join_address(*split_address(one, SERVER_PORT)) for one in rest.split(","))
    return ServerUrl(tuple(dict.fromkeys(hosts)), is_unix=False)


def plain_address(text: str) -> str:
    """Strip the scheme and surrounding spaces, leaving an address that every release can parse."""
    url = _URL.fullmatch(text.strip())
    return url[1] if url else text.strip()


def split_address(text: str, default_port: int = PORT) -> tuple[str, int]:
    """Return host and port of `HOST`, `HOST:PORT` or `[IPV6]:PORT`. Raises ValueError.

    The address may have spaces around it, and `fusee://` or `tcp://` in front.
    """
    address = plain_address(text)
    if "/" in address or "@" in address:
        raise ValueError(f"{text!r} is not an address; write HOST:PORT or fusee://HOST:PORT")
    if address.isascii() and address.isdigit():
        # A resolver would take the number for an IPv4 address: 7003 is 0.0.27.91.
        raise ValueError(f"{text!r} is a port without a host; write HOST:{address}")
    if "," in address:
        raise ValueError(
            f"{text!r} is a list, and only one address is allowed here; write HOST:PORT"
        )
    host, colon, port = address.rpartition(":")
    if not colon or address.endswith("]") or (":" in host and not host.startswith("[")):
        # No port: a name, or an IPv6 address without brackets.
        host, port = address, str(default_port)
    if host.startswith("[") and host.endswith("]"):
        host = host[1:-1]
    if not host or not host.isprintable() or " " in host:
        raise ValueError(f"{text!r} is not an address; write HOST:PORT")
    if not (port.isascii() and port.isdigit() and 0 < int(port[:6]) < 65536):
        raise ValueError(f"{text!r}: the port must be a number from 1 to 65535")
    return host, int(port)


def is_loopback(host: str) -> bool:
    """Return whether only this machine can reach a host."""
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def join_address(host: str, port: int) -> str:
    """Format a host and port in the form that `split_address` parses."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
