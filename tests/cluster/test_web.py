"""A partial answer from a killed web server counts as no answer."""

from __future__ import annotations

import asyncio

import pytest

from cluster.local.web import Unreachable, ask

WHOLE = b"HTTP/1.1 200 OK\r\ncontent-length: 4\r\nconnection: close\r\n\r\n1250"
"""Each beginning of its body is JSON, too."""


async def answered_with(sent: bytes):
    async def answer(reader, writer) -> None:
        await reader.readuntil(b"\r\n\r\n")
        writer.write(sent)
        writer.close()

    async with await asyncio.start_server(answer, "127.0.0.1", 0) as server:
        return await ask(server.sockets[0].getsockname(), "GET", "/orders/1", timeout_s=300)


def test_a_whole_answer_is_its_status_and_its_json():
    assert asyncio.run(answered_with(WHOLE)) == (200, 1250)


def test_an_answer_that_is_cut_off_at_any_byte_is_not_taken():
    for length in range(len(WHOLE)):
        with pytest.raises(Unreachable):
            asyncio.run(answered_with(WHOLE[:length]))
