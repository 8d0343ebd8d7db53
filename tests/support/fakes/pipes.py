"""Connections between a worker and a server on one event loop, which a test can disturb."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from fusee.server import Server
from fusee.server.handshake import decode_hello
from fusee.server.session import Peer
from fusee.wire.packets import server_decoder
from fusee.worker.transport import ConnectFailed, Receiver


class Pipes:
    """A `Connector` whose bytes arrive in the next iteration of the loop."""

    addresses = ("pipe",)

    def __init__(
        self,
        server: Callable[[], Server | None],
        on_sent: Callable[[object], object] = lambda message: None,
    ) -> None:
        """`on_sent` sees each message of the worker."""
        self.server = server
        self.on_sent = on_sent
        self.in_transit = 0
        self.last: Pipe

    async def connect(self, address: str, receiver: Receiver) -> WorkerEnd:
        server = self.server()
        if server is None:
            raise ConnectFailed("the test has no server now")
        self.last = Pipe(self, server, receiver)
        return self.last.worker_end


class Direction:
    """One direction of a pipe. None stands for the end of the stream."""

    def __init__(self, pipes: Pipes, deliver: Callable[[bytes | None], None]) -> None:
        self._pipes = pipes
        self._deliver = deliver
        self._held: list[bytes | None] | None = None
        self._has_ended = self._is_mute = False

    def send(self, data: bytes | None) -> None:
        if self._held is not None:
            self._held.append(data)
        else:
            self._pipes.in_transit += 1
            asyncio.get_running_loop().call_soon(self._arrive, data)

    def hold(self) -> None:
        """Deliver nothing that is sent from now on, until `resume`."""
        self._held = []

    def held_bytes(self) -> bytes:
        """Return what has been sent since `hold`."""
        return b"".join(filter(None, self._held or []))

    def mute(self) -> None:
        """Like `hold`, but also lose the bytes in transit. Only the end can still arrive."""
        self.hold()
        self._is_mute = True

    def resume(self, *, drops: bool = False) -> None:
        held, self._held = self._held or [], None
        for data in held:
            if data is None or not drops:
                self.send(data)

    def _arrive(self, data: bytes | None) -> None:
        self._pipes.in_transit -= 1
        if not self._has_ended and (data is None or not self._is_mute):
            self._has_ended = data is None
            self._deliver(data)


class Pipe:
    """One connection. It is also the server's `Transport`."""

    def __init__(self, pipes: Pipes, server: Server, receiver: Receiver) -> None:
        self._coordinator = server.coordinator
        self._receiver = receiver
        self.to_server = Direction(pipes, self._at_server)
        self.to_worker = Direction(pipes, self._at_worker)
        self.worker_end = WorkerEnd(self, pipes.on_sent)
        self._session = self._coordinator.connect(self, Peer("pipe", is_same_host=False))

    def _at_server(self, data: bytes | None) -> None:
        if data is None:
            self._coordinator.on_closed(self._session)
        else:
            self._coordinator.on_data(self._session, data)

    def _at_worker(self, data: bytes | None) -> None:
        if data is None:
            self._receiver.connection_lost(None)
        else:
            self._receiver.data_received(data)

    def cut(self) -> None:
        """Break the connection, and lose what is held in it."""
        self.close()
        self.to_server.resume(drops=True)
        self.to_worker.resume(drops=True)

    def write(self, data: bytes) -> None:
        self.to_worker.send(data)

    def get_write_buffer_size(self) -> int:
        return 0

    def pause_reading(self) -> None:
        """Go on delivering: the server buffers what it does not handle yet."""

    def resume_reading(self) -> None:
        """See `pause_reading`."""

    def close(self) -> None:
        self.to_worker.send(None)
        self.to_server.send(None)


class WorkerEnd:
    """The worker's `Connection`."""

    def __init__(self, pipe: Pipe, on_sent: Callable[[object], object]) -> None:
        self.close = self.abort = pipe.close
        self._pipe = pipe
        self._on_sent = on_sent
        self._decoder = server_decoder(decode_hello)
        self._decoder.packet_bytes_max = 1 << 30
        self._has_hello = False

    def write(self, data: bytes) -> None:
        self._pipe.to_server.send(data)
        self._decoder.feed(data)
        self._has_hello = self._has_hello or self._decoder.take_hello() is not None
        while (packet := self._decoder.take()) is not None:
            for message in packet:
                self._on_sent(message)
