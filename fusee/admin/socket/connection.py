"""One client's connection to the admin socket: its frames, requests and deadlines."""

import asyncio
lazy import socket

from msgspec.structs import replace

from fusee.admin.handler import AdminTarget, answer_request, encode_answer
from fusee.admin.messages import Answer, OwnerInfo, Refusal, RefusalKind, Request, decode_request
from fusee.admin.socket.address import SOCKET_FILE
from fusee.wire.frame import BadFrame, FrameDecoder, WireFrameFault, WireFrameKind, encode_parts
lazy from fusee.io.net.refusal_counter import RefusalCounter

_READ_BYTES = 64 * 1024


class AdminConnection:
    """Reads requests and writes answers. Raises `OSError` if the client leaves or is too slow."""

    def __init__(
        self, connection: socket.socket, target: AdminTarget, refused: RefusalCounter, idle_s: float
    ) -> None:
        self._connection = connection
        self._target = target
        self._refused = refused
        self._idle_s = idle_s
        self._loop = asyncio.get_running_loop()
        self._decoder = FrameDecoder()

    async def receive(self) -> Request | None:
        """Return the next request. Return None after the last, or after refusing invalid bytes."""
        try:
            return await self._read_request()
        except BadFrame as bad:
            self._refused.note(SOCKET_FILE, str(bad.fault), str(bad))
            await self._send(Refusal(RefusalKind.BAD_FRAME, str(bad)))
            return None

    async def answer(self, request: Request) -> None:
        """Execute a request, and send its answer."""
        answer = await answer_request(self._target, request)
        if isinstance(answer, OwnerInfo):
            answer = replace(answer, refused=dict(self._refused))
        await self._send(answer)

    async def _read_request(self) -> Request | None:
        decoder = self._decoder
        async with asyncio.timeout(self._idle_s):
            while (frame := decoder.take()) is None:
                data = await self._loop.sock_recv(self._connection, _READ_BYTES)
                if not data:
                    decoder.finish()
                    return None
                decoder.feed(data)
        if frame.kind is not WireFrameKind.REQUEST:
            raise BadFrame(WireFrameFault.UNEXPECTED_KIND, frame.kind.name)
        return decode_request(frame.body)

    async def _send(self, answer: Answer) -> None:
        for frame in encode_parts(encode_answer(answer)):
            async with asyncio.timeout(self._idle_s):
                await self._loop.sock_sendall(self._connection, frame)
