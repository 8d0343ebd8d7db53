"""Addresses of replicas, as people write them."""

from __future__ import annotations

PORT = 7001
"""Where a replica listens unless its address says otherwise."""
HEALTH_PORT = 7003
"""The same for questions about its health."""


def split_address(text: str, default_port: int = PORT) -> tuple[str, int]:
    """Return host and port of `HOST`, `HOST:PORT` or `[IPV6]:PORT`. Raises ValueError."""
    if text.isascii() and text.isdigit():
        # A resolver would take the number for an IPv4 address: 7003 is 0.0.27.91.
        raise ValueError(f"{text!r} is a port without a host; write HOST:{text}")
    host, colon, port = text.rpartition(":")
    if not colon or text.endswith("]") or (":" in host and not host.startswith("[")):
        # No port: a name, or an IPv6 address without brackets.
        host, port = text, str(default_port)
    if host.startswith("[") and host.endswith("]"):
        host = host[1:-1]
    if not host or not host.isprintable() or " " in host or "/" in host:
        raise ValueError(f"{text!r} is no address; write HOST:PORT")
    if not (port.isascii() and port.isdigit() and 0 < int(port[:6]) < 65536):
        raise ValueError(f"{text!r}: the port is a number from 1 to 65535")
    return host, int(port)


def join_address(host: str, port: int) -> str:
    """Return the address as `split_address` takes it."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
