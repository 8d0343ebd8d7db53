"""A minimal HTTP client that sends one request on each connection."""

from __future__ import annotations

import asyncio
import json
from typing import TYPE_CHECKING, Any

import h11

if TYPE_CHECKING:
    from cluster.local.links import Address


class Unreachable(Exception):
    """No complete answer arrived, so the outcome of the request is unknown."""


async def ask(
    address: Address, method: str, path: str, body: object = None, *, timeout_s: float = 5.0
) -> tuple[int, Any]:
    """Return status and JSON of an answer. Raises `Unreachable`."""
    content = b"" if body is None else json.dumps(body).encode()
    headers = {
        "Host": address[0],
        "Content-Type": "application/json",
        "Content-Length": str(len(content)),
        "Connection": "close",
    }
    http = h11.Connection(h11.CLIENT)
    head = http.send(h11.Request(method=method, target=path, headers=list(headers.items())))
    writer: asyncio.StreamWriter | None = None
    try:
        async with asyncio.timeout(timeout_s):
            reader, writer = await asyncio.open_connection(*address)
            writer.write(head + content)
            return _answer_in(await reader.read(), http)
    except (OSError, TimeoutError, ValueError, h11.RemoteProtocolError) as error:
        raise Unreachable(f"{method} {path}: {error!r}") from error
    finally:
        if writer is not None:
            writer.transport.abort()


def _answer_in(received: bytes, http: h11.Connection) -> tuple[int, Any]:
    # A server writes head and body one after the other, and may be killed in between. The system
    # closes the connection in good order then: only the announced length tells that a part lacks.
    http.receive_data(received)
    http.receive_data(b"")
    head, content = http.next_event(), b""
    assert isinstance(head, h11.Response), "nobody is asked for an interim answer"
    while isinstance(event := http.next_event(), h11.Data):
        content += event.data
    return head.status_code, json.loads(content)
