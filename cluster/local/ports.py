"""Reserve loopback ports for replicas, also while the replicas are not running."""

from __future__ import annotations

import os
import socket
import sys
from collections import deque
from contextlib import suppress

RESERVED_MAX = 64
"""A group needs fifteen at most."""
LOW_PORTS = range(21_000, 31_000)
"""Below the range from which the system assigns ephemeral ports."""

_reserved: deque[int] = deque()
"""The sockets that reserve ports, oldest first."""
_untried = deque(LOW_PORTS)
_untried.rotate(-16 * os.getpid())


def free_ports(count: int) -> list[int]:
    """Return unused ports that the system will not assign to another socket in the meantime."""
    return [_reserve() for _ in range(count)] if sys.platform == "linux" else _low_ports(count)


def free_port_range(count: int) -> int:
    """Return the first of `count` consecutive unused ports, which are not ephemeral ones."""
    while True:
        ports = _low_ports(count)
        if ports[-1] - ports[0] == count - 1:
            return ports[0]


def _reserve() -> int:
    """Reserve a port, so that the system does not assign it as an ephemeral port.

    A socket that is bound but not listening does that. On Linux another socket can still listen
    there.
    """
    one = socket.socket()
    one.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    one.bind(("127.0.0.1", 0))
    port: int = one.getsockname()[1]
    _reserved.append(one.detach())
    if len(_reserved) > RESERVED_MAX:
        os.close(_reserved.popleft())
    return port


def _low_ports(count: int) -> list[int]:
    """Find free ports without reserving them. Each process starts at a different offset."""
    found: list[int] = []
    for _ in LOW_PORTS:
        _untried.rotate(-1)
        with socket.socket() as tried, suppress(OSError):
            tried.bind(("127.0.0.1", _untried[0]))
            found.append(_untried[0])
        if len(found) == count:
            return found
    raise OSError("there are not enough free ports")
