"""Messages between replicas arrive in order, and unknown callers do not disturb them."""

from __future__ import annotations

import asyncio
import socket
from contextlib import asynccontextmanager
from random import Random

import msgspec
import pytest

from cluster.local.ports import free_ports
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.base.limits import PEER_QUEUE_BYTES_MAX, UNIDENTIFIED_CONNECTIONS_MAX
from fusee.io.host.wakeup import wake_loop
from fusee.io.net.peers import Peers
from fusee.io.net.rpc import RpcTransport
from fusee.vr.messages import Batches, ExitView
from fusee.vr.reconfig.members import NON_VOTERS_FROM, MemberTable
from fusee.wire.frame import FrameDecoder, WireFrameKind, encode_frame
from fusee.wire.hello import STRANGERS_FROM, Purpose, RefusalReason
from fusee.wire.session import Session
from tests.support.aio import in_loop, spin, until
from tests.wire.groups import blank, members, replica


class Replica:
    """One end, and what it was told."""

    def __init__(self, me, **options) -> None:
        self.peers = Peers(me, self, Random(me.slot), **options)
        self.heard = []
        self.came = []
        self.went = []
        self.failure = None
        self.raises = None

    def on_message(self, slot, message) -> None:
        if self.raises is not None:
            raise self.raises
        self.heard.append((slot, message))

    def on_connected(self, slot) -> None:
        self.came.append(slot)

    def on_disconnected(self, slot) -> None:
        self.went.append(slot)

    def on_failure(self, error) -> None:
        self.failure = error


@asynccontextmanager
async def group(*selves, tls=None, **options):
    """Replicas that listen, and call each other; `tls` by name."""
    secured = tls or {}
    replicas = [Replica(me, tls=secured.get("abc"[me.slot]), **options) for me in selves]
    try:
        ports = {
            r.peers.me.slot: await r.peers.listen("127.0.0.1", *free_ports(1)) for r in replicas
        }
        for r in replicas:
            r.peers.call({slot: ("127.0.0.1", port) for slot, port in ports.items()})
        yield replicas, ports
    finally:
        for r in replicas:
            await r.peers.close()


def view(number: int) -> ExitView:
    return ExitView(epoch=1, view=number)


@in_loop
async def test_each_of_a_group_hears_each_other_in_order():
    async with group(replica("a"), replica("b"), replica("c")) as (replicas, _):
        await until(lambda: all(len(r.peers.connected) == 2 for r in replicas))
        for r in replicas:
            for slot in r.peers.connected:
                for number in range(50):
                    r.peers.send(slot, view(number))
        await until(lambda: all(len(r.heard) == 100 for r in replicas))
        for r in replicas:
            for slot in r.peers.connected:
                said = [message.view for sender, message in r.heard if sender == slot]
                assert said == list(range(50))
            assert not r.peers.refused


@in_loop
async def test_a_replica_that_comes_back_is_called_again():
    async with group(replica("a"), replica("b")) as ((a, b), ports):
        await until(lambda: bool(a.peers.connected))
        await b.peers.close()
        await until(lambda: not a.peers.connected)
        assert a.went == [1]
        a.peers.send(1, view(1))
        assert a.peers.dropped[1] == 1
        again = Replica(replica("b"))
        await again.peers.listen("127.0.0.1", ports[1])
        await until(lambda: bool(a.peers.connected))
        a.peers.send(1, view(2))
        await until(lambda: again.heard == [(0, view(2))])
        await again.peers.close()


@pytest.mark.parametrize("moved", [0, 1])
@in_loop
async def test_a_replica_connects_although_its_peer_has_an_old_address_of_it(moved):
    replicas = Replica(replica("a")), Replica(replica("b"))
    *ports, old_port = free_ports(3)
    try:
        for one, port in zip(replicas, ports, strict=True):
            await one.peers.listen("127.0.0.1", port)
        replicas[1 - moved].peers.call({moved: ("127.0.0.1", old_port)})
        replicas[moved].peers.call({1 - moved: ("127.0.0.1", ports[1 - moved])})

        await until(lambda: all(one.peers.connected for one in replicas))

        assert [one.came for one in replicas] == [[1], [0]]
    finally:
        for one in replicas:
            await one.peers.close()


@in_loop
async def test_a_member_is_called_again_whatever_a_call_has_raised():
    a = Replica(replica("a"))
    a.peers.call({1: ("no..name", 7001)})
    await until(lambda: a.peers.refused["no call"] > 2)
    await a.peers.close()


@in_loop
async def test_a_new_connection_takes_the_place_of_the_old():
    async with group(replica("a"), replica("b")) as ((a, b), ports):
        await until(lambda: bool(b.peers.connected))
        other = Replica(replica("a"))
        other.peers.call({1: ("127.0.0.1", ports[1])})
        await until(lambda: len(b.came) > 1)
        await other.peers.close()
        await until(lambda: bool(a.peers.connected) and bool(b.peers.connected))
        a.peers.send(1, view(3))
        await until(lambda: (0, view(3)) in b.heard)


@pytest.mark.parametrize(
    ("data", "reason"),
    [
        (b"GET / HTTP/1.1\r\n\r\n", "not a frame"),
        (encode_frame(WireFrameKind.HELLO, b"\xc1"), "bad body"),
        (encode_frame(WireFrameKind.MESSAGE, b"12345678"), "unexpected kind"),
        (encode_frame(WireFrameKind.HELLO, bytes(5_000)), "too large"),
        (encode_frame(WireFrameKind.HELLO, b"1234")[:-1], "cut off"),
    ],
)
@in_loop
async def test_foreign_bytes_are_refused_by_name_and_the_group_goes_on(data, reason):
    async with group(replica("a"), replica("b")) as ((a, b), ports):
        await until(lambda: bool(b.peers.connected))
        reader, writer = await asyncio.open_connection("127.0.0.1", ports[1])
        writer.write(data)
        writer.write_eof()
        assert await reader.read() == b""
        writer.close()
        await until(lambda: b.peers.refused[reason] == 1)
        a.peers.send(1, view(4))
        await until(lambda: b.heard == [(0, view(4))])


@in_loop
async def test_a_stranger_that_says_nothing_is_hung_up_on():
    async with group(replica("b"), hello_s=0.05) as ((_,), ports):
        reader, writer = await asyncio.open_connection("127.0.0.1", ports[1])
        assert await reader.read() == b""
        writer.close()


@in_loop
async def test_a_refused_replica_is_told_why_and_comes_again():
    async with group(replica("a"), blank("b")) as ((a, b), _):
        await until(lambda: a.peers.refused["not_initialised"] > 1)
        assert not a.peers.connected
        assert not b.came


@in_loop
async def test_the_refusal_of_a_caller_reaches_it():
    async with group(replica("b")) as ((b,), ports):
        caller = Session(replica("a", life=3), None, wants=1, purpose=Purpose.PROTOCOL)
        reader, writer = await asyncio.open_connection("127.0.0.1", ports[1])
        writer.write(caller.take_output())
        caller.receive(await reader.read())
        writer.close()
        assert caller.ended is not None
        assert caller.ended.reason is RefusalReason.OTHER_INCARNATION
        await until(lambda: b.peers.refused["other_incarnation"] == 1)


@in_loop
async def test_what_waits_for_a_peer_that_takes_no_bytes_has_a_bound():
    async with group(replica("b")) as ((b,), ports):
        caller = Session(replica("a"), None, wants=1)
        reader, writer = await asyncio.open_connection("127.0.0.1", ports[1], limit=1024)
        writer.write(caller.take_output())
        await until(lambda: bool(b.peers.connected))
        large = Batches(epoch=1, view=1, batches=(bytes(1 << 20),))
        for _ in range(100):
            b.peers.send(0, large)
        assert 0 < b.peers.dropped[0] < 100
        connection = b.peers._up[0]
        assert connection._transport is not None
        assert connection._transport.get_write_buffer_size() <= PEER_QUEUE_BYTES_MAX
        decoder = FrameDecoder()
        frames = 0
        while frames < 1 + 100 - b.peers.dropped[0]:  # What was taken arrives, whole.
            decoder.feed(await reader.read(1 << 16))
            while decoder.take() is not None:
                frames += 1
        writer.close()


@in_loop
async def test_an_owner_that_raises_is_told_and_hears_nothing_more():
    async with group(replica("a"), replica("b")) as ((a, b), _):
        await until(lambda: bool(a.peers.connected))
        b.raises = AssertionError("believed wrongly")
        a.peers.send(1, view(1))
        await until(lambda: b.failure is b.raises)
        b.raises = None
        a.peers.send(1, view(2))
        await spin(50)
        assert not b.heard


@in_loop
async def test_only_so_many_may_be_there_without_a_hello():
    async with group(replica("b")) as ((b,), ports):
        strangers = [
            await asyncio.open_connection("127.0.0.1", ports[1])
            for _ in range(UNIDENTIFIED_CONNECTIONS_MAX + 3)
        ]
        await until(lambda: b.peers.refused["too many without a hello"] >= 3)
        for _, writer in strangers:
            writer.close()


@in_loop
async def test_members_come_in_while_silent_strangers_take_all_places():
    async with group(replica("b"), hello_s=60) as ((b,), ports):
        strangers = [
            await asyncio.open_connection("127.0.0.1", ports[1])
            for _ in range(UNIDENTIFIED_CONNECTIONS_MAX)
        ]
        member = Replica(replica("a"))
        member.peers.call({1: ("127.0.0.1", ports[1])})
        await until(lambda: b.came == [0])
        await member.peers.close()
        for _, writer in strangers:
            writer.close()


def test_the_node_s_own_loop_serves_as_well():
    async def main():
        async with group(replica("a"), replica("b")) as ((a, b), _):
            await until(lambda: bool(a.peers.connected) and bool(b.peers.connected))
            a.peers.send(1, view(5))
            b.peers.send(0, view(6))
            await until(lambda: bool(a.heard) and bool(b.heard))

    uvloop = pytest.importorskip("uvloop", reason="uvloop is not for this platform")
    uvloop.run(asyncio.wait_for(main(), 30))


def test_closing_at_any_moment_of_a_call_returns():
    uvloop = pytest.importorskip("uvloop")  # Tells nobody of a connection whose caller gave up.

    async def close_after(rounds: int) -> None:
        async with group(replica("a"), replica("b")) as ((a, _), _):
            await spin(rounds)
            await a.peers.close()
            assert not a.peers._all

    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        for rounds in range(40):
            runner.run(close_after(rounds))


def test_who_comes_in_while_a_replica_closes_is_hung_up_on():
    uvloop = pytest.importorskip("uvloop")  # Its loops refuse to end with a connection.

    async def close_after(rounds: int) -> socket.socket:
        peers = Replica(replica("b")).peers
        caller = socket.create_connection(("127.0.0.1", await peers.listen("127.0.0.1", 0)))
        await spin(rounds)
        await peers.close()
        return caller

    for rounds in range(4):
        loop = uvloop.new_event_loop()
        caller = loop.run_until_complete(close_after(rounds))
        loop.close()
        caller.close()


@in_loop
async def test_who_missed_a_change_of_members_is_called_by_those_who_did_not():
    # By its table slot 2 is another directory, at another address.
    behind, new = Replica(replica("a")), Replica(replica("c", epoch=2, life=1, c=1))
    try:
        port = await behind.peers.listen("127.0.0.1", 0)
        new.peers.call({0: ("127.0.0.1", port)})
        await until(lambda: bool(behind.peers.connected) and bool(new.peers.connected))
        (number,) = behind.peers.connected
        assert number >= STRANGERS_FROM  # Not a word of it counts as that of slot 2.
        new.peers.send(0, view(1))
        await until(lambda: behind.heard == [(number, view(1))])
        behind.peers.send(number, view(2))
        await until(lambda: new.heard == [(0, view(2))])
    finally:
        await behind.peers.close()
        await new.peers.close()


@in_loop
async def test_a_new_table_keeps_the_connections_of_those_who_are_in_it():
    async with group(replica("a"), replica("b"), replica("c")) as ((a, b, c), _):
        await until(lambda: len(a.peers.connected) == 2)
        a.peers.set_members(MemberTable(2, members(c=1)), ())

        assert a.peers.connected == {1}
        assert a.went == [2]
        a.peers.send(1, view(5))
        await until(lambda: (0, view(5)) in b.heard)
        await until(lambda: a.peers.refused["other_incarnation"] > 0 or 0 in c.went)


@in_loop
async def test_a_table_ends_the_connections_of_those_who_cannot_read_its_level():
    async with group(replica("a"), replica("b"), replica("c")) as ((a, _, _), ports):
        await until(lambda: len(a.peers.connected) == 2)
        rows = tuple(
            msgspec.structs.replace(row, address=f"127.0.0.1:{ports[row.slot]}")
            for row in members()
        )
        a.peers.set_members(MemberTable(2, rows, format_level=NEWEST_LEVEL), ())
        assert a.peers.connected == {1, 2}

        a.peers.set_members(MemberTable(3, rows, format_level=NEWEST_LEVEL + 1), ())

        assert a.peers.connected == set()
        await until(lambda: a.peers.refused["other_format"] > 0)


@in_loop
async def test_a_learner_keeps_its_connection_when_it_becomes_a_member():
    learner = members(c=1)[2]
    non_voter = msgspec.structs.replace(learner, slot=NON_VOTERS_FROM + 2)
    async with group(replica("a"), replica("c", life=1)) as ((a, c), ports):
        address = f"127.0.0.1:{ports[2]}"
        a.peers.set_members(
            MemberTable(1, members()), (msgspec.structs.replace(non_voter, address=address),)
        )
        await until(lambda: a.peers.connected == {NON_VOTERS_FROM + 2} and bool(c.peers.connected))
        c.peers.send(0, view(1))
        await until(lambda: a.heard == [(NON_VOTERS_FROM + 2, view(1))])

        a.peers.set_members(MemberTable(2, members(c=1)), ())
        assert a.peers.connected == {2}
        c.peers.send(0, view(2))
        await until(lambda: (2, view(2)) in a.heard)


@in_loop
async def test_a_hello_is_judged_by_the_table_of_now_and_not_that_of_its_connection():
    async with group(replica("c"), hello_s=300) as ((c,), ports):
        replaced = Session(replica("a"), None, wants=2)
        reader, writer = await asyncio.open_connection("127.0.0.1", ports[2])
        await until(lambda: bool(c.peers._all))

        c.peers.set_members(MemberTable(2, members(a=1)), ())
        writer.write(replaced.take_output())
        await reader.read(1)

        writer.close()
        assert not c.came


@in_loop
async def test_a_learner_asks_for_no_line_until_it_is_a_member():
    me, wake = replica("a", life=1), wake_loop(asyncio.get_running_loop())
    async with group(me, rpc=RpcTransport(me.group_id, wake, wake)) as ((a,), _):
        a.peers.set_members(MemberTable(1, members()), ())
        assert {purpose for _, purpose, *_ in a.peers._calls} == {Purpose.PROTOCOL}

        a.peers.set_members(MemberTable(2, members(a=1)), ())
        assert {purpose for _, purpose, *_ in a.peers._calls} == set(Purpose)
        a.peers.call({})


@in_loop
async def test_calls_for_a_lost_member_leave_alone_who_learns_at_its_address():
    async with group(replica("a"), replica("c", life=1)) as ((a, c), ports):
        there = f"127.0.0.1:{ports[2]}"
        lost = msgspec.structs.replace(members()[2], address=there)
        non_voter = msgspec.structs.replace(
            members(c=1)[2], slot=NON_VOTERS_FROM + 2, address=there
        )
        a.peers.set_members(MemberTable(1, (*members()[:2], lost)), (non_voter,))
        await until(lambda: a.peers.refused[RefusalReason.OTHER_INCARNATION] > 3 and bool(a.came))

        assert (a.came, a.went, c.came, c.went) == ([NON_VOTERS_FROM + 2], [], [0], [])
