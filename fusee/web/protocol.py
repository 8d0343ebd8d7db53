"""uvicorn's HTTP protocol, with bounds on what a client can take before it has authenticated.

uvicorn waits for a request's head without a time limit. With httptools, it also keeps any amount of
headers and trailers, and reads pipelined requests faster than it answers them. Without httptools it
uses h11, which has bounds for those.
"""

import asyncio
from collections.abc import Sized
from http import HTTPStatus
from typing import TYPE_CHECKING, Any

from starlette.types import Receive, Scope, Send
from uvicorn.protocols.http.flow_control import FlowControl

from fusee.web.guard import CERTIFICATE_KEY

if TYPE_CHECKING:
    from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol as AutoHTTPProtocol
else:
    from uvicorn.protocols.http.auto import AutoHTTPProtocol

HEAD_BYTES_MAX = 128 * 1024
"""The request line and the headers together. httptools parses a URL of up to half of this."""
HEADERS_MAX = 1000
"""A short header takes many times its length in memory."""
HEAD_S = 20.0
"""How long a client may take to send the head of a request."""


class _Protocol(AutoHTTPProtocol):
    """Bounds the time of a request's head, and passes on the name in a client's certificate."""

    _head_timer: asyncio.TimerHandle | None = None

    def connection_made(self, transport: Any) -> None:
        super().connection_made(transport)
        # URLs may have completion tokens, and an open page polls. uvicorn's own setting changes a
        # logger that the application's server uses too.
        self.access_log = False
        if self.scheme == "https":
            app, name = self.app, _name_in(transport.get_extra_info("peercert") or {})

            async def serve(scope: Scope, receive: Receive, send: Send) -> None:
                await app({**scope, CERTIFICATE_KEY: name}, receive, send)

            self.app = serve
        self._head_timer = self.loop.call_later(HEAD_S, transport.close)

    def data_received(self, data: bytes | memoryview) -> None:
        super().data_received(data)
        if self.cycle and not self.cycle.response_complete:
            self._stop_timer()
        elif self._head_timer is None:
            # Any byte ends uvicorn's own timer for idle connections.
            self._head_timer = self.loop.call_later(HEAD_S, self.transport.close)

    def connection_lost(self, exc: Exception | None) -> None:
        self._stop_timer()
        super().connection_lost(exc)

    def _stop_timer(self) -> None:
        if self._head_timer is not None:
            self._head_timer.cancel()
            self._head_timer = None


class _HttpToolsProtocol(_Protocol):
    """Also bounds the memory of headers, trailers and pipelined requests."""

    _room_bytes = HEAD_BYTES_MAX
    """How much may arrive before the end of the head, or the next piece of the body."""

    def connection_made(self, transport: Any) -> None:
        super().connection_made(transport)
        self.flow = _PipelineFlow(transport, self.pipeline)

    def data_received(self, data: bytes | memoryview) -> None:
        while data and not self.transport.is_closing():
            piece, data = data[: self._room_bytes], data[self._room_bytes :]
            self._room_bytes -= len(piece)
            super().data_received(piece)
            if not self._room_bytes or len(self.headers or ()) > HEADERS_MAX:
                self._refuse()

    def on_headers_complete(self) -> None:
        if len(self.headers) > HEADERS_MAX:
            raise OverflowError  # The parser stops, and uvicorn calls `send_400_response`.
        self._room_bytes = HEAD_BYTES_MAX
        super().on_headers_complete()

    def on_body(self, body: bytes) -> None:
        self._room_bytes = HEAD_BYTES_MAX
        super().on_body(body)

    def on_response_complete(self) -> None:
        super().on_response_complete()
        if not self.transport.is_closing():
            self.flow.resume_reading()  # The last pipelined request may have started.

    def send_400_response(self, msg: str) -> None:
        if len(self.headers or ()) <= HEADERS_MAX:
            super().send_400_response(msg)

    def _refuse(self) -> None:
        status = HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE
        text = f"send at most {HEADERS_MAX:,} headers, and {HEAD_BYTES_MAX:,} bytes with the URL\n"
        is_answering = self.cycle and not self.cycle.response_complete
        if not (is_answering or self.transport.is_closing()):
            self.transport.write(
                f"HTTP/1.1 {status.value} {status.phrase}\r\nconnection: close\r\n"
                f"content-type: text/plain\r\ncontent-length: {len(text)}\r\n\r\n{text}".encode()
            )
        self.transport.close()


class _PipelineFlow(FlowControl):
    """Reads no further requests while earlier ones wait for their turn."""

    def __init__(self, transport: asyncio.Transport, waiting: Sized) -> None:
        super().__init__(transport)
        self._waiting = waiting

    def resume_reading(self) -> None:
        if not self._waiting:
            super().resume_reading()


def _name_in(certificate: dict[str, Any]) -> str:
    """Return a certificate's common name, or else its first alternative name."""
    subject = [pair for part in certificate.get("subject", ()) for pair in part]
    common = [value for key, value in subject if key == "commonName"]
    alternative = [value for _, value in certificate.get("subjectAltName", ())]
    return str(next(iter(common + alternative), ""))


WebProtocol = _HttpToolsProtocol if hasattr(AutoHTTPProtocol, "on_body") else _Protocol
