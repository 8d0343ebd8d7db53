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
    address: Address,
    method: str,
    path: str,
    body: object = None,
    *,
    timeout_s: float = 5.0,
    headers: dict[str, str] | None = None,
) -> tuple[int, Any]:
    """Send a request, and return the response's status and JSON body. Raises `Unreachable`."""
    content = b"" if body is None else json.dumps(body).encode()
    headers = {
        "Host": address[0],
        "Content-Type": "application/json",
        "Content-Length": str(len(content)),
        "Connection": "close",
        **(headers or {}),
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
    # A server may be killed between writing the headers and the body. The kernel then closes the
    # connection normally, so only Content-Length shows that the response is incomplete.
    http.receive_data(received)
    http.receive_data(b"")
    head, content = http.next_event(), b""
    assert isinstance(head, h11.Response), "the request did not ask for a 1xx response"
    while isinstance(event := http.next_event(), h11.Data):
        content += event.data
    return head.status_code, json.loads(content)
