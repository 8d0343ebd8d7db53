"""How the renewer of a worker or a client reaches the server (RP-31): as a client of its own."""

import asyncio
import os
from collections.abc import Callable

from fusee.api.requests import PollStepsRequest
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.base.version import __version__
from fusee.client.encryption import encode_message
from fusee.wire.packets import encode_hello, encode_packets, worker_decoder
from fusee.wire.worker_messages import WORKER_FORMAT, Answer, Call, SessionEnd, WorkerHello
from fusee.worker.sockets import SocketConnector
from fusee.worker.transport import ConnectFailed
lazy from fusee.base.addresses import ServerUrl
lazy from fusee.runtime.config import WorkerConfig
lazy from fusee.wire.calls import StepPoll


class _Received:
    """A `Receiver` whose messages a task waits for."""

    def __init__(self) -> None:
        self.decoder = worker_decoder()
        self._changed = asyncio.Event()
        self._is_closed = False

    def data_received(self, data: bytes) -> None:
        self.decoder.feed(data)
        self._changed.set()

    def connection_lost(self, exc: Exception | None) -> None:
        self._is_closed = True
        self._changed.set()

    async def next[T](self, take: Callable[[], T | None]) -> T:
        while (taken := take()) is None:
            if self._is_closed:
                raise ConnectFailed("the server has closed the connection")
            self._changed.clear()
            await self._changed.wait()
        return taken


async def renew_at_server(
    url: ServerUrl, settings: WorkerConfig, address: str, poll: StepPoll
) -> None:
    """Send a poll in a new session, and wait for its answer. Raises `ConnectFailed`."""
    received = _Received()
    connection = await SocketConnector(url, settings).connect(address, received)
    try:
        hello = WorkerHello(WORKER_FORMAT, os.urandom(16), "renewer", __version__, NEWEST_LEVEL)
        connection.write(encode_hello(hello))
        if isinstance(answer := await received.next(received.decoder.take_hello), SessionEnd):
            raise ConnectFailed(answer.text)
        request = encode_message(PollStepsRequest(poll, has_key=True))
        connection.write(encode_packets([Call(1, None, request)]))
        while not any(type(one) is Answer for one in await received.next(received.decoder.take)):
            pass
    finally:
        connection.abort()
