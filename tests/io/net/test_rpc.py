"""Forwarded calls over real sockets are ordered, bounded and separate from replication."""

from __future__ import annotations

import asyncio
import socket
from contextlib import asynccontextmanager
from random import Random

import pytest

from fusee.base.limits import PAYLOAD_BYTES_MAX, PEER_QUEUE_BYTES_MAX, RECEIVED_CALL_BYTES_MAX
from fusee.io.host.wakeup import wake_loop
from fusee.io.net.peers import Peers
from fusee.io.net.rpc import RpcTransport
from fusee.io.net.tls import Tls
from fusee.vr.messages import ExitView
from fusee.wire.frame import WireFrameKind, encode_frame
from fusee.wire.hello import Purpose
from fusee.wire.session import Session, call_frame, message_frame
from tests.support.aio import in_loop, spin, until
from tests.wire.groups import GROUP, replica

ENDED = None
"""Stands among what was heard where the connection to a member has ended."""


class Replica:
    """One end, and what its application and its protocol were told."""

    def __init__(self, me, *, has_calls=True, tls=None) -> None:
        wake = wake_loop(asyncio.get_running_loop())
        self.lines = RpcTransport(me.group_id, wake, wake)
        lines = self.lines if has_calls else None
        self.peers = Peers(me, self, Random(me.slot), tls, rpc=lines)
        self.heard = []
        self.messages = []
        self.went = []

    def listen(self) -> None:
        """Let the application take what it is told; before that it has no time."""
        self.lines.listen(
            lambda slot, data: self.heard.append((slot, data)),
            lambda slot: self.heard.append((slot, ENDED)),
        )

    def on_message(self, slot, message) -> None:
        self.messages.append((slot, message))

    def on_connected(self, slot) -> None:
        pass

    def on_disconnected(self, slot) -> None:
        self.went.append(slot)

    def on_failure(self, error) -> None:
        raise error


@asynccontextmanager
async def listener(**options):
    """Replica b, and where it can be called."""
    b = Replica(replica("b"), **options)
    addresses = {1: ("127.0.0.1", await b.peers.listen("127.0.0.1", 0))}
    try:
        yield b, addresses
    finally:
        await b.peers.close()


@asynccontextmanager
async def caller(addresses, me=None, **options):
    """A replica that calls b; replica a if nothing else is said."""
    a = Replica(me or replica("a"), **options)
    a.listen()
    a.peers.call(addresses)
    try:
        yield a
    finally:
        await a.peers.close()


@asynccontextmanager
async def stranger(addresses):
    """Somebody who was let in as replica a, for calls, and may write anything now."""
    session = Session(replica("a"), None, wants=1, purpose=Purpose.CALLS)
    reader, writer = await asyncio.open_connection(*addresses[1])
    writer.write(session.take_output())
    while session.peer is None:
        session.receive(await reader.read(1 << 16))
    try:
        yield writer
    finally:
        writer.close()


@in_loop
async def test_what_is_said_before_a_connection_or_after_its_end_is_not_taken():
    async with listener() as (b, addresses):
        b.listen()
        assert not b.lines.send(0, b"nobody is there")
        async with caller(addresses) as a:
            await until(lambda: a.lines.send(1, b"one"))
            await until(lambda: b.lines.send(0, b"two"))
            await until(lambda: bool(a.heard) and bool(b.heard))
        assert not a.lines.send(1, b"closed")
        await until(lambda: len(a.heard) == len(b.heard) == 2)

        assert not b.lines.send(0, b"gone")
        assert a.heard == [(1, b"two"), (1, ENDED)]
        assert b.heard == [(0, b"one"), (0, ENDED)]


@in_loop
async def test_a_member_that_is_replaced_is_heard_to_its_end_before_its_successor():
    async with listener() as (b, addresses), stranger(addresses) as old:
        said = [b"%d" % number for number in range(200)]
        old.write(b"".join(call_frame(GROUP, data) for data in said))
        await until(lambda: len(b.lines._active[0].inbox) == 200)
        # Another directory in slot 0, by a table of which b has yet to learn (M-5).
        async with caller(addresses, replica("a", epoch=2, life=1, a=1)) as new:
            await until(lambda: new.lines.send(1, b"new"))
            b.listen()
            await until(lambda: (0, b"new") in b.heard)
            assert [data for _, data in b.heard] == [*said, ENDED, b"new"]


@in_loop
async def test_while_the_application_has_no_time_only_the_newest_connection_waits_for_it():
    async with listener() as (b, addresses):
        async with stranger(addresses) as first:
            first.write(call_frame(GROUP, b"first"))
            await until(lambda: len(b.lines._active[0].inbox) == 1)
        for _ in range(5):
            async with stranger(addresses) as one:
                one.write(call_frame(GROUP, b"never heard"))
        async with stranger(addresses) as last:
            last.write(call_frame(GROUP, b"last"))
            await until(lambda: len(b.lines._channels) == 1)
            b.listen()
            await until(lambda: (0, b"last") in b.heard)
            assert b.heard == [(0, b"first"), (0, ENDED), (0, b"last")]


@pytest.mark.parametrize(
    ("data", "reason"),
    [
        (b"GET / HTTP/1.1\r\n\r\n", "not a frame"),
        (b"fz\x01\x06" + (9 << 20).to_bytes(4, "little"), "too large"),
        (message_frame(GROUP, b"\x90"), "unexpected kind"),
        (encode_frame(WireFrameKind.CALL, b"12345678what?"), "damaged"),
        (encode_frame(WireFrameKind.CALL, b"short"), "damaged"),
        (call_frame(b"another group!!!", b"what?"), "damaged"),
    ],
)
@in_loop
async def test_foreign_bytes_end_the_line_by_name_and_the_protocol_goes_on(data, reason):
    async with listener() as (b, addresses), caller(addresses, has_calls=False) as a:
        b.listen()
        await until(lambda: bool(b.peers.connected))
        async with stranger(addresses) as bad:
            bad.write(call_frame(GROUP, b"before") + data + call_frame(GROUP, b"behind"))
            await until(lambda: (0, ENDED) in b.heard)

        assert b.heard == [(0, b"before"), (0, ENDED)]
        assert b.peers.refused == {reason: 1}
        await until(lambda: bool(a.peers.connected))
        a.peers.send(1, ExitView(epoch=1, view=7))
        await until(lambda: b.messages == [(0, ExitView(epoch=1, view=7))])
        assert not b.went


@in_loop
async def test_a_member_that_was_hung_up_on_is_not_heard_any_more_and_is_counted():
    async with listener() as (b, addresses), stranger(addresses) as bad:

        def refuse(slot, data):
            b.heard.append((slot, data))
            b.lines.hang_up(slot, "what?")
            assert not b.lines.send(slot, b"an answer")

        b.lines.listen(refuse, lambda slot: b.heard.append((slot, ENDED)))
        bad.write(call_frame(GROUP, b"nonsense") + call_frame(GROUP, b"more of it"))
        await until(lambda: (0, ENDED) in b.heard)

        assert b.heard == [(0, b"nonsense"), (0, ENDED)]
        assert b.peers.refused == {"bad body": 1}


@pytest.mark.parametrize("is_secured", [False, True])
def test_an_application_that_takes_nothing_makes_neither_side_keep_more_than_the_bound(
    is_secured, tmp_path
):
    tls = {"a": None, "b": None}
    if is_secured:
        pytest.importorskip("cryptography", reason="cryptography is not for this platform")
        from fusee.io.net.dev_certificates import Authority

        authority = Authority("orders")
        authority.write(tmp_path)
        tls = {name: Tls(authority.issue(tmp_path, name)) for name in tls}

    @in_loop
    async def run():
        async with listener(tls=tls["b"]) as (b, addresses), caller(addresses, tls=tls["a"]) as a:
            await until(lambda: bool(a.peers.connected) and 1 in a.lines._known)
            sent = 0

            def is_full() -> bool:
                nonlocal sent
                while a.lines.send(1, sent.to_bytes(4, "little") + bytes(PAYLOAD_BYTES_MAX)):
                    sent += 1
                return b.lines._active[0].is_paused and a.lines._known[1].connection.is_full

            await until(is_full)
            here, there = a.lines._known[1], b.lines._active[0]
            assert here.queued_bytes - here.written_bytes <= PEER_QUEUE_BYTES_MAX
            kept_bytes = there.received_bytes - there.taken_bytes
            assert kept_bytes <= RECEIVED_CALL_BYTES_MAX + PAYLOAD_BYTES_MAX + 1024
            b.listen()  # It has time again: nothing is lost.
            await until(lambda: len(b.heard) == sent)
            assert [int.from_bytes(data[:4], "little") for _, data in b.heard] == list(range(sent))

    run()


@in_loop
async def test_what_waits_for_a_member_that_was_hung_up_on_does_not_fill_the_log(caplog):
    async with listener() as (b, addresses), stranger(addresses):
        b.listen()
        await until(lambda: b.lines.send(0, b"first"))
        for _ in range(50):
            assert b.lines.send(0, b"never written")
        b.lines.hang_up(0, "what?")
        await until(lambda: b.heard == [(0, ENDED)])

    assert [record.name for record in caplog.records] == ["fusee.peers"]


@in_loop
async def test_a_replica_without_an_engine_takes_no_calls():
    async with listener(has_calls=False) as (b, addresses), caller(addresses) as a:
        await until(lambda: b.peers.refused["no calls here"] > 1)
        await until(lambda: bool(a.peers.connected))
        await spin()
        assert not b.went


def test_others_have_their_turn_between_the_pieces_of_large_calls():
    """A loop of libuv reads a socket up to 32 times in a row if it may: 8 MiB."""
    uvloop = pytest.importorskip("uvloop", reason="uvloop is not for this platform")
    count, said = 400, call_frame(GROUP, bytes(1 << 17))

    def say(address) -> None:
        session = Session(replica("a"), None, wants=1, purpose=Purpose.CALLS)
        with socket.create_connection(address) as sock:
            sock.sendall(session.take_output())
            while session.peer is None:
                session.receive(sock.recv(1 << 16))
            for _ in range(count):
                sock.sendall(said)

    async def main() -> int:
        async with listener() as (b, addresses):
            b.listen()
            saying = asyncio.get_running_loop().run_in_executor(None, say, addresses[1])
            await until(lambda: 0 in b.lines._active)
            line = b.lines._active[0]
            before_bytes = most_bytes = 0
            while len(b.heard) < count:
                await asyncio.sleep(0)
                most_bytes = max(most_bytes, line.received_bytes - before_bytes)
                before_bytes = line.received_bytes
            await saying
            return most_bytes

    # One read, and what was there of the first message in it.
    assert uvloop.run(asyncio.wait_for(main(), 30)) < (1 << 18) + 2 * len(said)
