"""The network between replicas on one machine: every directed link can be cut or slowed.

    async with Links({"a": ("127.0.0.1", 7101), "b": ...}) as links:
        await links.lead(("127.0.0.1", 7002), "b")       port 7002 relays to b
        links["a", "b"].cut()                            blocks a to b, but not b to a
        links["a", "b"].delay_s = 0.05
        links.heal()

Each replica's member address belongs to a relay, which identifies the caller by its hello frame.
Data on a cut link waits and is delivered when the link heals, as with TCP retransmission. The same
applies to the close of a connection. Operators' connections are never blocked.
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
        """The delay for data on this link. The actual delay can be up to twice as long."""
        self._open = asyncio.Event()
        self._open.set()

    @property
    def is_cut(self) -> bool:
        """Whether the link is blocked."""
        return not self._open.is_set()

    def cut(self) -> None:
        """Block the link."""
        self._open.clear()

    def heal(self) -> None:
        """Unblock the link and remove its delay."""
        self.delay_s = 0.0
        self._open.set()

    async def pass_by(self) -> None:
        """Wait for the link's delay, and then until the link is not cut."""
        if self.delay_s:
            await asyncio.sleep(self.delay_s)
        if self.is_cut:
            await self._open.wait()


class Links:
    """All links of a group, and the relays that they consist of."""

    def __init__(self, replicas: Mapping[str, Address]) -> None:
        """`replicas` maps each name to the address that it listens on, in the order of slots."""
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
        """Remove all cuts and delays."""
        for link in self._links.values():
            link.heal()

    async def lead(self, address: Address, replica: str) -> None:
        """Start a relay from a replica's member address to the replica. Raises OSError."""

        def relay(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            # Use our own task: some Python versions log an error if the server's task is cancelled.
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
        with suppress(OSError):  # The replica is down, so drop this connection.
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
        """Return the bytes read so far and the calling replica's name, or "" for other callers."""
        decoder, said = FrameDecoder(), b""
        # Leave bad input to the replica.
        with suppress(BadFrame, msgspec.MsgspecError, ConnectionError):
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
    """Relay one direction of a connection, including its close."""
    with suppress(ConnectionError):
        while data := await reader.read(READ_BYTES):
            await link.pass_by()
            writer.write(data)
            await writer.drain()
    await link.pass_by()
    # Replicas never half-close, so the end of one direction ends the whole connection.
    writer.transport.abort()
