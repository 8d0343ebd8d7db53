"""The memory that a replica keeps for an operator's connection is bounded."""

from __future__ import annotations

import asyncio
import socket

from fusee.io.net.admin_connection import AdminConnection
from fusee.wire.admin_messages import GetStatus, RequestRefusal, encode
from fusee.wire.frame import FrameDecoder, WireFrameKind, encode_frame
from tests.support.aio import in_loop, until
from tests.support.fakes.fake_replicas import ScriptedHandler

QUESTION = encode_frame(WireFrameKind.REQUEST, encode(GetStatus()))


@in_loop
async def test_a_visitor_who_takes_no_answers_is_not_read_until_it_does():
    loop = asyncio.get_running_loop()
    desk, decoder = (
        ScriptedHandler(lambda question: RequestRefusal("long", "x" * 900_000)),
        FrameDecoder(),
    )
    ours, theirs = socket.socketpair()
    with theirs:
        theirs.setblocking(False)
        transport, _ = await loop.create_connection(asyncio.Protocol, sock=ours)
        visit = AdminConnection(transport, decoder, desk, lambda visit, bad: None)
        transport.set_protocol(visit)
        theirs.send(QUESTION)
        await until(lambda: bool(desk.asked))

        theirs.send(QUESTION)
        await until(lambda: not decoder.is_between_frames)

        assert not transport.is_reading()
        while len(desk.asked) < 2:
            await loop.sock_recv(theirs, 1 << 16)
    await visit.gone
