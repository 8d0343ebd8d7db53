"""Refused connections are all counted, and each kind is logged once."""

from __future__ import annotations

import asyncio
import socket
import ssl
import struct
from contextlib import suppress

import pytest

from fusee.admin.status.poll import NoAnswer, ask
from fusee.base.diagnostics.policy import entry_of
from fusee.io.net import listener
from fusee.io.net.dev_certificates import Authority
from fusee.io.net.refusal_counter import RefusalCounter
from fusee.io.net.tls import Tls
from fusee.wire.admin_messages import GetStatus
from tests.io.net.test_peers import group
from tests.support.aio import in_loop, spin
from tests.support.fakes.fake_replicas import ScriptedHandler, listening
from tests.support.fakes.replica_statuses import standing
from tests.support.waiting import until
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


async def abandon_handshake(address, tls, *, resets=False):
    """Hang up at the listener's answer to a ClientHello, as a cancelled poll does."""
    hello = ssl.MemoryBIO()
    with suppress(ssl.SSLWantReadError):
        tls.calling.wrap_bio(ssl.MemoryBIO(), hello).do_handshake()
    reader, writer = await asyncio.open_connection(*address.split(":"))
    writer.write(hello.read())
    await reader.readexactly(1)
    if resets:
        at_once = struct.pack("ii", 1, 0)
        writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, at_once)
    else:
        writer.write_eof()
        await reader.read()
    writer.transport.abort()
    await spin()


@pytest.mark.parametrize("kind", ["asyncio", "uvloop"])
def test_a_burst_of_abandoned_handshakes_is_no_fault(kind, tmp_path, caplog, monkeypatch):
    monkeypatch.setattr(listener, "_BURST_S", 3_600, raising=False)

    async def main():
        tls = secured(tmp_path)
        async with group(replica("b"), tls=tls, hello_s=300) as ((b,), ports):
            for resets in 10 * (True, False):
                await abandon_handshake(f"127.0.0.1:{ports[1]}", tls["b"], resets=resets)
            assert b.peers.refused == {}

    loops = pytest.importorskip(kind, reason="uvloop is not for this platform")
    with asyncio.Runner(loop_factory=loops.new_event_loop) as runner:
        runner.run(main())
    assert "no TLS" not in caplog.text


@in_loop
async def test_only_a_host_that_completes_no_handshake_is_reported(tmp_path, caplog, monkeypatch):
    monkeypatch.setattr(listener, "_BURST_S", 0)
    (tmp_path / "other").mkdir()
    ours, theirs = secured(tmp_path)["b"], secured(tmp_path / "other")["b"]
    async with listening(ScriptedHandler(lambda question: standing(0)), tls=ours) as address:
        for _ in range(2 * listener.HANG_UPS_MAX):
            await abandon_handshake(address, ours)
            await ask(address, GetStatus(), ours, 300)
        assert "no TLS" not in caplog.text

        for _ in range(listener.HANG_UPS_MAX + 1):
            with pytest.raises(NoAnswer, match="another authority"):
                await ask(address, GetStatus(), theirs, 300)
        await until(lambda: "no TLS" in caplog.text)


def test_many_strangers_neither_drown_the_log_nor_silence_it(caplog):
    refused = RefusalCounter()
    for number in range(1_000):
        refused.note(f"scanner-{number}:80", "not a frame")
    refused.note("10.0.4.11:4711", "other_incarnation")
    assert len(caplog.records) == entry_of("connection-refused").lines_max + 1
    assert "other_incarnation" in caplog.text
