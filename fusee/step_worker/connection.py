"""One HTTP connection of a step worker, which carries one request at a time."""

import asyncio
import re
from http.client import HTTPException, HTTPResponse, IncompleteRead
from io import BytesIO
from typing import Any, cast

_PLAIN_HEAD = re.compile(
    rb"HTTP/1\.1 200 [^\r]*\r\n"
    rb"(?:content-length: (\d{1,9})\r\n|(?!transfer-encoding|connection: *close)[^\r]+\r\n)+\r\n",
    re.IGNORECASE,
)
"""The head of a successful response that leaves its connection open. The group is its length."""


class _Received(BytesIO):
    """What has arrived of a response, as the socket from which `http.client` reads."""

    def makefile(self, mode: str) -> BytesIO:
        return self

    def readline(self, size: int | None = -1, /) -> bytes:
        line = super().readline(size)
        if not line.endswith(b"\n") and len(line) != size:
            raise IncompleteRead(line)  # `http.client` would take a cut line for a whole one.
        return line


class Connection(asyncio.Protocol):
    """A connection to the address with this index. Each request on it has these headers."""

    def __init__(self, index: int, headers: str) -> None:
        self.index = index
        self.headers = headers
        self.is_open = True
        self._transport: asyncio.Transport
        self._received = bytearray()
        self._response: asyncio.Future[tuple[int, bytes]] | None = None
        self._timer: asyncio.TimerHandle

    async def exchange(self, request: bytes, timeout_s: float) -> tuple[int, bytes]:
        """Return the status and the body of the response. Raises `OSError` or `HTTPException`.

        It times out if no part of the response has arrived for a whole period.
        """
        if not self.is_open:
            raise ConnectionResetError("the server has closed the connection")
        self._response = asyncio.get_running_loop().create_future()
        self._transport.write(request)
        self._expect_progress(timeout_s, -1)
        try:
            return await self._response
        except BaseException:
            self.close()
            raise
        finally:
            self._timer.cancel()
            self._received.clear()

    def close(self) -> None:
        """Close it at once."""
        self.is_open = False
        self._transport.abort()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """See `asyncio.Protocol`."""
        self._transport = cast("asyncio.Transport", transport)

    def data_received(self, data: bytes) -> None:
        """See `asyncio.Protocol`."""
        if self._response is None or self._response.done():
            self.close()  # A proxy may say why it closes an idle connection.
            return
        self._received += data
        self._read()

    def connection_lost(self, exc: Exception | None) -> None:
        """See `asyncio.Protocol`."""
        self.is_open = False
        if self._response is not None and not self._response.done():
            self._read()
            self._fail(exc or ConnectionResetError("the response is incomplete"))

    def _expect_progress(self, timeout_s: float, earlier_bytes: int) -> None:
        if (size_bytes := len(self._received)) == earlier_bytes:
            self._fail(TimeoutError("timed out"))
        else:
            loop = asyncio.get_running_loop()
            self._timer = loop.call_later(timeout_s, self._expect_progress, timeout_s, size_bytes)

    def _fail(self, error: Exception) -> None:
        if self._response is not None and not self._response.done():
            self._response.set_exception(error)

    def _read(self) -> None:
        """Pass on the response if it is whole. `http.client` reads all but the plainest ones.

        Its parser of headers would take longer than all else that a step worker does for a step.
        """
        assert self._response is not None
        head = _PLAIN_HEAD.match(self._received)
        if head is not None and head[1]:
            if len(self._received) >= (size_bytes := head.end() + int(head[1])):
                self._response.set_result((200, bytes(self._received[head.end() : size_bytes])))
            return
        try:
            with HTTPResponse(cast("Any", _Received(self._received)), method="POST") as response:
                response.begin()
                if self.is_open and response.length is None and not response.chunked:
                    return  # The end of the connection ends this body.
                self._response.set_result((response.status, response.read()))
        except IncompleteRead:
            return
        except HTTPException as error:
            self._fail(error)
        else:
            if response.will_close:
                self.close()
