"""A loopback TCP proxy whose open connections can stop carrying data without closing."""

from __future__ import annotations

import asyncio
from contextlib import suppress


class StallingProxy:
    """Forwards connections to a port. After `stall`, only newer connections carry anything."""

    def __init__(self, target_port: int) -> None:
        self.accepted = 0
        self._target_port = target_port
        self._stalled = 0
        self._writers: list[asyncio.StreamWriter] = []
        self._tasks: list[asyncio.Task] = []

    async def open(self) -> int:
        """Listen, and return the port."""
        self._server = await asyncio.start_server(self._serve, "127.0.0.1", 0)
        return self._server.sockets[0].getsockname()[1]

    def stall(self) -> None:
        """Discard whatever arrives on the open connections, including their end."""
        self._stalled = self.accepted

    async def close(self) -> None:
        self._server.close()
        for writer in self._writers:
            writer.transport.abort()
        await asyncio.gather(*self._tasks)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.accepted += 1
        number = self.accepted
        self._tasks.append(asyncio.current_task())
        self._writers.append(writer)
        try:
            far_reader, far_writer = await asyncio.open_connection("127.0.0.1", self._target_port)
        except OSError:
            writer.close()
            return
        self._writers.append(far_writer)
        await asyncio.gather(
            self._copy(number, reader, far_writer), self._copy(number, far_reader, writer)
        )

    async def _copy(
        self, number: int, source: asyncio.StreamReader, sink: asyncio.StreamWriter
    ) -> None:
        with suppress(OSError):
            while data := await source.read(65536):
                if number > self._stalled and not sink.is_closing():
                    sink.write(data)
        if number > self._stalled:
            sink.close()
