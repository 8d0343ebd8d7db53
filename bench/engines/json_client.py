"""The client of the engines that start their runs over HTTP."""

from __future__ import annotations

import asyncio
import json
import re
from typing import Any

from bench.engines.servers import HOST, ServerError


class JsonClient:
    """A minimal HTTP/1.1 client that reuses connections, so that little client CPU is counted."""

    def __init__(self, port: int, token: str | None = None) -> None:
        self._port = port
        self._authorization = f"Authorization: Bearer {token}\r\n" if token else ""
        self._idle: list[tuple[asyncio.StreamReader, asyncio.StreamWriter]] = []

    async def post(self, path: str, document: object) -> Any:
        """Send a JSON document and return the decoded answer."""
        return await self._request("POST", path, json.dumps(document))

    async def get(self, path: str) -> Any:
        """Return the decoded answer to a GET request."""
        return await self._request("GET", path, "")

    async def _request(self, method: str, path: str, body: str) -> Any:
        while self._idle and self._idle[-1][0].at_eof():  # The server has closed it.
            self._idle.pop()[1].close()
        connection = self._idle.pop() if self._idle else None
        reader, writer = connection or await asyncio.open_connection(HOST, self._port)
        writer.write(
            f"{method} {path} HTTP/1.1\r\nHost: {HOST}:{self._port}\r\n{self._authorization}"
            f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()
        )
        head = await reader.readuntil(b"\r\n\r\n")
        answer = await _read_body(reader, head)
        if not answer or not head.startswith(b"HTTP/1.1 2"):
            writer.close()
            raise ServerError(f"{method} {path}: {(head + answer).decode()!r}")
        self._idle.append((reader, writer))
        return json.loads(answer)


async def _read_body(reader: asyncio.StreamReader, head: bytes) -> bytes:
    if length := re.search(rb"(?i)content-length: *(\d+)", head):
        return await reader.readexactly(int(length[1]))
    body = b""
    if re.search(rb"(?i)transfer-encoding: *chunked", head):
        while size := int(await reader.readline(), 16):
            body += (await reader.readexactly(size + 2))[:-2]
        await reader.readline()
    return body
