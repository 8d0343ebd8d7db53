"""An ASGI response that sends server-sent events for as long as its client and its server last.

ASGI does not tell an application that its server is shutting down, and uvicorn waits for every
response before it ends the lifespan. ASGI also cannot drop a client that has stopped reading. So
this module asks uvicorn itself, if that is the server. Other servers cancel a response after their
grace period.
"""

import asyncio
import resource
import signal
import sys
import threading
import weakref
from collections.abc import AsyncGenerator, Iterator
from contextlib import aclosing
from itertools import chain
from typing import Any

from starlette.responses import Response
lazy from starlette.types import Receive, Scope, Send

from fusee.base.errors import Overloaded
from fusee.base.limits import KIB, WEB_CONNECTIONS_MAX

HEADERS = {"cache-control": "no-store, no-transform", "x-accel-buffering": "no"}
"""They keep proxies from caching, compressing and buffering the events."""
MEDIA_TYPE = "text/event-stream"
SEND_S_MAX = 60.0
"""A client that takes nothing for this long is disconnected."""
_PART_BYTES = 64 * KIB
_POLL_S = 0.25
THREAD = threading.local()
"""`server` is the uvicorn server of this thread, if Fusee has started one."""


class OpenResponses:
    """Counts the event responses that are being sent, so that other requests find room."""

    def __init__(self) -> None:
        self.responses: set[object] = set()

    def check_room(self, limit: int | None = None) -> None:
        """Raise `Overloaded` at `limit`, which by default follows from the limit on open files."""
        if limit is None:
            files, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
            limit = WEB_CONNECTIONS_MAX // 2
            if files != resource.RLIM_INFINITY:
                limit = min(limit, files // 4)
        if len(self.responses) >= limit:
            raise Overloaded(
                f"this process is sending {limit:,} streams, which is its limit; try again later,"
                " or at another process"
            )


class EventResponse(Response):
    """Sends the chunks of a generator. It takes the next only when the client has room for it."""

    media_type = MEDIA_TYPE

    def __init__(
        self,
        chunks: AsyncGenerator[bytes],
        counted_in: OpenResponses,
        send_s_max: float = SEND_S_MAX,
    ) -> None:
        self.status_code = 200
        self.background = None
        self.init_headers(HEADERS)
        self._chunks = chunks
        self._open = counted_in.responses
        self._send_s_max = send_s_max

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Send the response. It ends early if the client leaves or stalls, or the server stops."""
        self._open.add(self)
        try:
            status, headers = self.status_code, self.raw_headers
            await send({"type": "http.response.start", "status": status, "headers": headers})
            await self._send_body(scope, receive, send)
        finally:
            self._open.discard(self)

    async def _send_body(self, scope: Scope, receive: Receive, send: Send) -> None:
        server = _uvicorn_server(scope)
        poll_s = None if server is None else _POLL_S
        sender = asyncio.ensure_future(self._send_all(scope, send))
        watcher = asyncio.ensure_future(_until_disconnect(receive))
        try:
            while not (sender.done() or watcher.done() or getattr(server, "should_exit", False)):
                await asyncio.wait(
                    (sender, watcher), timeout=poll_s, return_when=asyncio.FIRST_COMPLETED
                )
            sender.cancel()
            await asyncio.wait((sender,))
            if (not sender.cancelled() and sender.result()) or watcher.done():
                return
            if _abort_if_stalled(server, scope):
                await watcher  # Otherwise uvicorn logs an error about an incomplete response.
            else:
                await _send_part(send, b"", _POLL_S)
        finally:
            sender.cancel()
            watcher.cancel()

    async def _send_all(self, scope: Scope, send: Send) -> bool:
        """Return whether the client has taken the whole response."""
        async with aclosing(self._chunks) as chunks:
            while scope["method"] != "HEAD" and (chunk := await anext(chunks, b"")):
                for start in range(0, len(chunk), _PART_BYTES):
                    part = chunk[start : start + _PART_BYTES]
                    if not await _send_part(send, part, self._send_s_max):
                        return False
        return await _send_part(send, b"", self._send_s_max)


async def _send_part(send: Send, part: bytes, timeout_s: float) -> bool:
    """Return whether a part of the body was sent. An empty one ends the response."""
    try:
        async with asyncio.timeout(timeout_s):
            await send({"type": "http.response.body", "body": part, "more_body": bool(part)})
    except OSError:  # A timeout, or how ASGI 2.4 reports a disconnect.
        return False
    return True


async def _until_disconnect(receive: Receive) -> None:
    while (await receive())["type"] != "http.disconnect":
        pass


def _uvicorn_server(scope: Scope) -> Any:
    """Return the uvicorn server of a request, or else the object that handles SIGTERM, if any."""
    if (own := getattr(THREAD, "server", None)) is not None or "uvicorn" not in sys.modules:
        return own
    handling = getattr(signal.getsignal(signal.SIGTERM), "__self__", None)
    for server in chain([handling], _servers()):
        if _connection_of(server, scope) is not None:
            THREAD.last_found = weakref.ref(server)
            return server
    return handling


def _servers() -> Iterator[Any]:
    """Yield the objects that may be this thread's server, the cheapest first."""
    if (last_found := getattr(THREAD, "last_found", None)) is not None:
        yield last_found()
    # The application has replaced the signal's handler, or this is not the main thread.
    for task in asyncio.all_tasks():
        coroutine: Any = task.get_coro()
        while (code := getattr(coroutine, "cr_code", None)) is not None:
            if code.co_qualname == "Server.serve" and coroutine.cr_frame is not None:
                yield coroutine.cr_frame.f_locals.get("self")
            coroutine = coroutine.cr_await


def _connection_of(server: Any, scope: Scope) -> Any:
    """Return the connection of a request, or None if this server does not have it."""
    for connection in tuple(getattr(getattr(server, "server_state", None), "connections", ())):
        # Middleware copies the scope, but not the dictionaries in it.
        own: Scope = getattr(connection, "scope", None) or {}
        if own and own.get("asgi") is scope.get("asgi"):
            return connection
    return None


def _abort_if_stalled(server: Any, scope: Scope) -> bool:
    """Drop a request's connection if it has unsent bytes, for which uvicorn would wait forever."""
    connection = _connection_of(server, scope)
    if connection is None or not connection.transport.get_write_buffer_size():
        return False
    connection.transport.abort()
    return True
