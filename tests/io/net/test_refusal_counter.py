"""Refused connections are all counted, and each kind is logged once."""

from __future__ import annotations

import asyncio
import socket
from contextlib import suppress

import pytest

from fusee.base.diagnostics.policy import entry_of
from fusee.io.net.dev_certificates import Authority
from fusee.io.net.refusal_counter import RefusalCounter
from fusee.io.net.tls import Tls
from tests.io.net.test_peers import group
from tests.support.aio import in_loop, spin
from tests.wire.groups import replica


def secured(path):
    pytest.importorskip("cryptography", reason="cryptography is not for this platform")
    return {"b": Tls(Authority.at(path, "orders").issue(path, "b"))}


@pytest.mark.parametrize(
    ("data", "reason"),
    [(b"fz\x01", "cut off"), (b"", "no hello"), (b"\x16\x03", "no TLS"), (b"", "no TLS")],
)
@in_loop
async def test_who_stops_short_and_stays_is_counted(data, reason, tmp_path, caplog):
    tls = secured(tmp_path) if reason == "no TLS" else None
    async with group(replica("b"), tls=tls, hello_s=0.05) as ((b,), ports):
        for _ in range(2):
            stranger = socket.create_connection(("127.0.0.1", ports[1]))
            stranger.send(data)
            reader, writer = await asyncio.open_connection(sock=stranger)
            with suppress(ConnectionResetError):
                await reader.read()
            writer.close()
        await spin()
        assert b.peers.refused == {reason: 2}
    assert sum(reason in line for line in caplog.messages) == 1


@pytest.mark.parametrize("kind", ["asyncio", "uvloop"])
def test_who_leaves_within_a_handshake_is_counted_and_a_knock_is_not(kind, tmp_path, caplog):
    async def main():
        async with group(replica("b"), tls=secured(tmp_path), hello_s=300) as ((b,), ports):
            for data in 2 * (b"", b"\x16\x03"):
                reader, writer = await asyncio.open_connection("127.0.0.1", ports[1])
                writer.write(data)
                writer.write_eof()
                with suppress(ConnectionResetError):
                    await reader.read()
                writer.close()
            await spin()
            assert b.peers.refused == {"no TLS": 2}

    loops = pytest.importorskip(kind, reason="uvloop is not for this platform")
    with asyncio.Runner(loop_factory=loops.new_event_loop) as runner:
        runner.run(main())
    assert sum("no TLS" in line for line in caplog.messages) == 1


def test_many_strangers_neither_drown_the_log_nor_silence_it(caplog):
    refused = RefusalCounter()
    for number in range(1_000):
        refused.note(f"scanner-{number}:80", "not a frame")
    refused.note("10.0.4.11:4711", "other_incarnation")
    assert len(caplog.records) == entry_of("connection-refused").lines_max + 1
    assert "other_incarnation" in caplog.text
