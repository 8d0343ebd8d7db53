"""Data on a cut link, in one or both directions, waits and arrives after the link heals."""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager

import msgspec

from cluster.local.layout import plain_places
from cluster.local.links import Links
from fusee.wire.frame import WireFrameKind, encode_frame
from fusee.wire.hello import Purpose, hello_of
from tests.support.aio import in_loop
from tests.wire.groups import replica

SOON_S = 0.05
PATIENCE_S = 300.0


class Ends:
    """Both ends of a connection from a to b."""

    def __init__(self, caller, listener) -> None:
        self.caller, self.listener = caller, listener

    async def arrives(self, to, text: bytes) -> None:
        async with asyncio.timeout(PATIENCE_S):
            assert await to[0].readexactly(len(text)) == text

    async def is_silent(self, to) -> bool:
        try:
            async with asyncio.timeout(SOON_S):
                await to[0].read(1)
        except TimeoutError:
            return True
        return False


@asynccontextmanager
async def connected():
    a, b = plain_places("ab")
    accepted = asyncio.get_running_loop().create_future()

    async def accept(reader, writer) -> None:
        accepted.set_result((reader, writer))

    async with Links({"a": a.listens, "b": b.listens}) as links:
        server = await asyncio.start_server(accept, *b.listens)
        await links.lead(b.group, "b")
        caller = await asyncio.open_connection(*b.group)
        hello = hello_of(replica("a"), 1, Purpose.PROTOCOL)
        words = encode_frame(WireFrameKind.HELLO, msgspec.msgpack.encode(hello))
        caller[1].write(words)
        listener = await accepted
        ends = Ends(caller, listener)
        await ends.arrives(listener, words)
        try:
            yield links, ends
        finally:
            for _, writer in (caller, listener):
                writer.close()
            server.close()


async def both_ways(ends: Ends) -> None:
    ends.caller[1].write(b"there")
    await ends.arrives(ends.listener, b"there")
    ends.listener[1].write(b"back")
    await ends.arrives(ends.caller, b"back")


def test_a_link_that_is_cut_one_way_still_carries_the_other_way():
    async def scenario() -> None:
        async with connected() as (links, ends):
            await both_ways(ends)
            links["a", "b"].cut()

            ends.caller[1].write(b"unheard")
            assert await ends.is_silent(ends.listener)
            ends.listener[1].write(b"heard")
            await ends.arrives(ends.caller, b"heard")

            links.heal()
            await ends.arrives(ends.listener, b"unheard")

    asyncio.run(scenario())


def test_the_end_of_a_connection_does_not_pass_a_cut_link():
    async def scenario() -> None:
        async with connected() as (links, ends):
            links["a", "b"].cut()
            ends.caller[1].transport.abort()
            assert await ends.is_silent(ends.listener)

            links.heal()
            async with asyncio.timeout(PATIENCE_S):
                assert await ends.listener[0].read() == b""

    asyncio.run(scenario())


def test_a_slow_link_delays_what_passes():
    async def scenario() -> None:
        async with connected() as (links, ends):
            links["a", "b"].delay_s = 2 * SOON_S
            ends.caller[1].write(b"late")

            assert await ends.is_silent(ends.listener)
            await ends.arrives(ends.listener, b"late")

    asyncio.run(scenario())


@in_loop
async def test_links_that_end_while_they_carry_a_connection_end_in_silence():
    """`in_loop` fails a test whose loop has logged an error."""
    async with connected() as (_, ends):
        await both_ways(ends)
