"""The network between replicas on one machine: every directed link can be cut or slowed.

    async with Links({"a": ("127.0.0.1", 7101), "b": ...}) as links:
        await links.lead(("127.0.0.1", 7002), "b")       who calls 7002 reaches b, through here
        links["a", "b"].cut()                            b hears nothing of a; a still hears b
        links["a", "b"].delay_s = 0.05
        links.heal()

A replica's address in the group leads to a relay before it. Who calls is in the first frame, the
hello. What cannot pass waits and passes later, as TCP does it over a broken wire; the end of a
connection is such a message too. Operators' calls always pass.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from types import TracebackType
from typing import TYPE_CHECKING, Self

import msgspec

from fusee.wire.frame import BadFrame, FrameDecoder
from fusee.wire.hello import AdminHello, Hello

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

Address = tuple[str, int]
READ_BYTES = 256 * 1024
_decode_hello = msgspec.msgpack.Decoder(Hello | AdminHello).decode


class Link:
    """One direction between two replicas."""

    def __init__(self) -> None:
        self.delay_s = 0.0
        """What is said arrives so much later, at most twice as much."""
        self._open = asyncio.Event()
        self._open.set()

    @property
    def is_cut(self) -> bool:
        """Nothing passes."""
        return not self._open.is_set()

    def cut(self) -> None:
        """Let nothing pass."""
        self._open.clear()

    def heal(self) -> None:
        """Let everything pass, at once."""
        self.delay_s = 0.0
        self._open.set()

    async def pass_by(self) -> None:
        """Return when something that is said now arrives."""
        if self.delay_s:
            await asyncio.sleep(self.delay_s)
        if self.is_cut:
            await self._open.wait()


class Links:
    """All links of a group, and the relays that they consist of."""

    def __init__(self, replicas: Mapping[str, Address]) -> None:
        """`replicas`: where each really listens, in the order of slots."""
        self._replicas = dict(replicas)
        self._links = {(a, b): Link() for a in replicas for b in replicas if a != b}
        self._free = Link()
        self._servers: list[asyncio.Server] = []
        self._relays: set[asyncio.Task[None]] = set()

    def __getitem__(self, pair: tuple[str, str]) -> Link:
        return self._links[pair]

    def __iter__(self) -> Iterator[tuple[str, str]]:
        return iter(self._links)

    def heal(self) -> None:
        """Everything passes everywhere."""
        for link in self._links.values():
            link.heal()

    async def lead(self, address: Address, replica: str) -> None:
        """Listen at a replica's address in the group. Raises OSError."""

        def relay(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            # Our own task: some Pythons log an error when one that the server made is cancelled.
            task = asyncio.create_task(self._relay(reader, writer, replica))
            self._relays.add(task)
            task.add_done_callback(self._relays.discard)
            task.add_done_callback(lambda _: writer.transport.abort())

        self._servers.append(await asyncio.start_server(relay, *address, limit=READ_BYTES))

    async def _relay(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, replica: str
    ) -> None:
        said, caller = await self._hello(reader)
        there = self._links.get((caller, replica), self._free)
        back = self._links.get((replica, caller), self._free)
        await there.pass_by()
        with suppress(OSError):  # The replica is dead: so is this connection.
            far_reader, far_writer = await asyncio.open_connection(
                *self._replicas[replica], limit=READ_BYTES
            )
            try:
                far_writer.write(said)
                async with asyncio.TaskGroup() as ways:
                    ways.create_task(_carry(reader, far_writer, there))
                    ways.create_task(_carry(far_reader, writer, back))
            finally:
                far_writer.transport.abort()

    async def _hello(self, reader: asyncio.StreamReader) -> tuple[bytes, str]:
        """Return what a caller has said, and which replica it is; "" for everybody else."""
        decoder, said = FrameDecoder(), b""
        with suppress(BadFrame, msgspec.MsgspecError, ConnectionError):  # For the replica to judge.
            while data := await reader.read(READ_BYTES):
                said += data
                decoder.feed(data)
                frame = decoder.take()
                if frame is not None:
                    hello = _decode_hello(frame.body)
                    return said, list(self._replicas)[hello.slot] if isinstance(
                        hello, Hello
                    ) else ""
        return said, ""

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        for server in self._servers:
            server.close()
        relays = list(self._relays)
        for relay in relays:
            relay.cancel()
        await asyncio.gather(*relays, return_exceptions=True)


async def _carry(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, link: Link) -> None:
    """Carry one direction to its end, which is carried too."""
    with suppress(ConnectionError):
        while data := await reader.read(READ_BYTES):
            await link.pass_by()
            writer.write(data)
            await writer.drain()
    await link.pass_by()
    # Replicas never half-close: whoever hears of the end has nobody to answer any more.
    writer.transport.abort()
