"""Pass an operator's request about runs from the node's thread to the engine, and back."""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

from fusee.wire.admin_messages import RequestRefusal, RequestRefusalReason, RunsAnswer

type Handler = Callable[[bytes], Coroutine[Any, Any, bytes]]


class RequestBridge:
    """The node does not read these requests. Each operator's connection has at most one here."""

    def __init__(self) -> None:
        self._engine: tuple[asyncio.AbstractEventLoop, Handler] | None = None

    def listen(self, loop: asyncio.AbstractEventLoop, handler: Handler) -> None:
        """Any thread: say which function answers the requests, and on which loop."""
        self._engine = loop, handler

    async def answer(self, body: bytes) -> RunsAnswer | RequestRefusal:
        """Wait for the engine's answer. An operator who hangs up cancels the engine's call."""
        if self._engine is None or self._engine[0].is_closed():
            return RequestRefusal(RequestRefusalReason.NOT_SERVING, "its engine is not open")
        loop, handler = self._engine
        answered = asyncio.run_coroutine_threadsafe(handler(body), loop)
        return RunsAnswer(await asyncio.wrap_future(answered))
