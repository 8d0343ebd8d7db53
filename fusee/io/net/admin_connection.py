"""Serve an operator's connection after its handshake (`fusee.wire.admin_messages`).

A connection has one request in progress at a time, and is closed when it stays idle. An invalid
request closes it with a named fault. Nothing that the client sends can stop the replica.
"""

import asyncio
from collections.abc import Callable
from typing import Protocol
lazy import ssl

from fusee.base.logging import logger
from fusee.wire.admin_messages import (
    Answer,
    Question,
    RequestRefusal,
    RequestRefusalReason,
    decode_question,
    encode,
)
from fusee.wire.frame import BadFrame, FrameDecoder, WireFrameFault, WireFrameKind, encode_parts
from fusee.wire.hello import TEXT_MAX

LOGGER = logger("fusee.peers")
IDLE_S = 30.0
"""How long a connection may stay idle."""


class RequestHandler(Protocol):
    """Answers operators' requests."""

    async def answer(self, question: Question) -> Answer:
        """Answer one request. An exception is logged, and returned to the client as a failure."""
        ...


class AdminConnection(asyncio.Protocol):
    """The connection of one operator's command. It takes over a connected socket."""

    def __init__(
        self,
        transport: asyncio.Transport,
        decoder: FrameDecoder,
        handler: RequestHandler,
        on_end: Callable[[AdminConnection, BadFrame | None], None],
    ) -> None:
        self.gone: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self.tls: ssl.SSLObject | None = transport.get_extra_info("ssl_object")
        self._transport = transport
        self._decoder = decoder
        self._handler = handler
        self._on_end = on_end
        self._bad: BadFrame | None = None
        self._answer_task: asyncio.Task[None] | None = None
        self._deadline: asyncio.TimerHandle | None = None
        self._is_full = False
        self._start_idle_timer()
        self._answer_next()

    def data_received(self, data: bytes) -> None:
        """Buffer the bytes, and answer the next request if it is complete."""
        self._decoder.feed(data)
        if self._answer_task is not None or self._is_full:
            # Bound the buffer of a client that sends ahead. For a client that waits, reading
            # continues, so that a disconnect is noticed and cancels its request.
            self._transport.pause_reading()
        self._answer_next()

    def pause_writing(self) -> None:
        """Stop answering, because the client is not reading its answers."""
        self._is_full = True

    def resume_writing(self) -> None:
        """Resume answering."""
        self._is_full = False
        self._answer_next()

    def connection_lost(self, exc: Exception | None) -> None:
        """Cancel the request in progress, and notify the owner."""
        self._forget_deadline()
        if self._answer_task is not None:
            self._answer_task.cancel()
        if not self.gone.done():
            self.gone.set_result(None)
        self._on_end(self, self._bad)

    def close(self) -> None:
        """Close the connection after sending the buffered answers."""
        self._transport.close()

    def abort(self) -> None:
        """Close the connection at once."""
        self._transport.abort()

    def _answer_next(self) -> None:
        """Start answering the next request, if one has arrived and none is in progress."""
        if self._answer_task is not None or self._is_full or self._transport.is_closing():
            return
        try:
            frame = self._decoder.take()
            if frame is None:
                self._transport.resume_reading()
                return
            if frame.kind is not WireFrameKind.REQUEST:
                raise BadFrame(WireFrameFault.UNEXPECTED_KIND, frame.kind.name)
            question = decode_question(frame.body)
        except BadFrame as bad:
            self._bad = bad
            self._send(
                RequestRefusal(
                    RequestRefusalReason.NOT_UNDERSTOOD,
                    f"{bad}; the command and the replica may be of different releases"[:TEXT_MAX],
                )
            )
            self.close()
            return
        self._forget_deadline()
        loop = asyncio.get_running_loop()
        self._answer_task = loop.create_task(self._answer(question), name="fusee-visit")

    async def _answer(self, question: Question) -> None:
        try:
            answer = await self._handler.answer(question)
        except Exception as error:  # A failed request must not stop the replica.
            LOGGER.exception("an operator's request failed")
            answer = RequestRefusal(
                RequestRefusalReason.FAILED, f"{type(error).__name__}: {error}"[:TEXT_MAX]
            )
        self._answer_task = None
        self._send(answer)
        self._start_idle_timer()
        self._answer_next()

    def _send(self, answer: Answer) -> None:
        for frame in encode_parts(encode(answer)):
            self._transport.write(frame)

    def _start_idle_timer(self) -> None:
        loop = asyncio.get_running_loop()
        self._deadline = loop.call_later(IDLE_S, self._transport.abort)

    def _forget_deadline(self) -> None:
        if self._deadline is not None:
            self._deadline.cancel()
            self._deadline = None
