"""A connection that misbehaves is refused or cut off with a reason, and the others go on."""

from __future__ import annotations

import random
import shutil
import ssl
import stat

import msgspec
import pytest

from cluster.local.ports import free_ports
from fusee import ConfigError, Overloaded
from fusee.base import limits
from fusee.io.net.tls import Tls
from fusee.server import Server
from fusee.values.failure.encode import decode_failure
from fusee.wire import worker_messages as m
from fusee.wire.calls import CallReply
from fusee.wire.certificate_roles import check_server_certificate, worker_certificate_name
from fusee.wire.frame import WireFrameKind, encode_frame, encode_parts
from fusee.wire.packets import encode_packets
from tests.server.scripted import (
    LEASE_S,
    close,
    encode,
    pass_time,
    served,
    start,
    turn,
    with_manual_time,
)
from tests.support.aio import until

HELLO, LAST = WireFrameKind.HELLO, WireFrameKind.LAST
MIB = 1 << 20


def hello_frame(*fields):
    return encode_frame(HELLO, encode(["worker", *fields]))


def flipped(frame):
    return frame[:-1] + bytes([frame[-1] ^ 1])


BEFORE_HELLO = {
    "an HTTP request": (b"GET / HTTP/1.1\r\n\r\n", "bad_frame"),
    "a large hello": (encode_frame(HELLO, bytes(MIB)), "too_large"),
    "a packet": (encode_packets([m.Heartbeat(1, 0)]), "bad_frame"),
    "a replica's hello": (encode_frame(HELLO, encode(["hello", 1])), "bad_message"),
    "a short worker ID": (hello_frame(1, b"short", "", "", 4), "bad_message"),
    "a later frame version": (b"fz\x02" + bytes(13), "other_format"),
    "a later protocol": (hello_frame(2, {"other": "fields"}), "other_format"),
    "a release that reads less": (hello_frame(1, bytes(16), "", "", 3), "other_format"),
}
AFTER_HELLO = {
    "garbage": (b"\x00" * 40, "bad_frame"),
    "a flipped bit": (flipped(encode_packets([m.Heartbeat(1, 0)])), "bad_frame"),
    "a second hello": (hello_frame(1, bytes(16), "", "", 4), "bad_frame"),
    "a large frame": (b"fz\x01\x03" + (9 * MIB).to_bytes(4, "little"), "too_large"),
    "a large packet": (b"".join(encode_parts(bytes(9 * MIB))), "too_large"),
    "an unknown message": (encode_frame(LAST, encode([["shout", 1]])), "bad_message"),
    "deep nesting": (encode_frame(LAST, b"\x91\x94\xa6forget\x01" + b"\x91" * MIB), "bad_message"),
    "too many messages": (encode_frame(LAST, encode([m.Forget(1)] * 1025)), "bad_message"),
    "a worker's message": (encode_packets([m.LookUp(1, "a")]), "bad_message"),
    "a call number in use": (encode_packets([m.Call(1, "a", b"")] * 2), "bad_message"),
}


@pytest.mark.parametrize("tcp", [False, True])
@pytest.mark.parametrize("case", [*BEFORE_HELLO, *AFTER_HELLO])
@with_manual_time
async def test_bad_bytes_end_only_their_own_connection(tmp_path, case, tcp, caplog):
    async with served(tmp_path, listen=f"127.0.0.1:{free_ports(1)[0]}") as site:
        good = await site.owner()
        data, reason = BEFORE_HELLO.get(case) or AFTER_HELLO[case]
        connect = site.connect(tcp=tcp) if case in BEFORE_HELLO else site.join(takes_shards=False)
        bad = await connect

        bad.writer.write(data)

        assert await bad.end_reason() == reason
        assert site.refused == {reason: 1}
        assert reason in caplog.text
        await good.append(start("a"))


@with_manual_time
async def test_valid_messages_with_random_damage_never_stop_the_server(tmp_path):
    draw = random.Random(25)
    async with served(tmp_path) as site:
        for number in range(150):
            worker, run = await site.owner(worker_id=bytes(16)), f"run-{number}"
            groups = worker.appending(start(run), turn(run), close(run)).groups
            messages = [
                m.Append({groups[0][1]: worker.leases[groups[0][1]]}, groups),
                m.LookUp(1, run, 5),
                m.ListDue(2, [1], (1, 1, run, 1), 9, 9),
                m.Holds([(run, 1, "mismatch")]),
                m.Call(3, None, encode(["count", "status = 'running'"])),
            ]
            body = bytearray(encode(messages))
            body[draw.randrange(len(body))] = draw.randrange(256)

            worker.writer.write(encode_frame(LAST, bytes(body)))
            worker.send(m.Heartbeat(2, worker.stamp))
            await worker.until(lambda w=worker: w.all_of(m.HeartbeatAck | m.SessionEnd))
            await worker.close()

        assert 10 < (await site.server.engine.count()).total < 150


@with_manual_time
async def test_a_connection_that_sends_no_hello_is_closed(tmp_path):
    async with served(tmp_path) as site:
        idle = await site.connect()
        idle.writer.write(b"fz")
        await site.owner()

        await pass_time(11)

        assert await idle.end_reason() == "no_hello"


@with_manual_time
async def test_a_client_that_floods_with_calls_is_cut_off(tmp_path):
    async with served(tmp_path) as site:
        worker, flooder = await site.owner(), await site.client()

        flooder.send(*(m.Call(n, "a", b"") for n in range(1, limits.SESSION_CALLS_MAX + 2)))

        assert await flooder.end_reason() == "flooding"
        await worker.append(start("a"))
        assert site.server.coordinator.sessions[worker.worker_id].routed == {}


@with_manual_time
async def test_calls_beyond_the_size_limit_of_a_session_are_refused(tmp_path):
    async with served(tmp_path) as site:
        worker, client = await site.owner(), await site.client()

        for _ in range(limits.SESSION_CALL_BYTES_MAX // (4 * MIB)):
            client.call("a", bytes(4 * MIB))
            await worker.expect(m.RoutedCall)
        client.call("a", b"one more")

        reply = msgspec.msgpack.decode((await client.expect(m.Answer)).reply, type=CallReply)
        assert isinstance(decode_failure(reply.failure), Overloaded)


@with_manual_time
async def test_a_flood_of_look_ups_takes_turns_with_the_other_workers(tmp_path):
    async with served(tmp_path) as site:
        flooder, other = await site.pair()

        flooder.send(*(m.LookUp(n, "a") for n in range(1, 10_001)))
        await flooder.until(lambda: flooder.all_of(m.Found))
        await other.append(start(other.an_id()))

        assert len(flooder.all_of(m.Found)) < 5_000
        await flooder.expect(m.Found, number=10_000)


@with_manual_time
async def test_a_worker_that_stops_reading_is_sent_a_bounded_amount_and_cut_off(tmp_path):
    async with served(tmp_path) as site:
        deaf, other = await site.pair()
        run = deaf.an_id()
        await deaf.append(start(run, payload=bytes(MIB)))
        session = site.server.coordinator.sessions[deaf.worker_id]

        deaf.stop_reading()
        deaf.send(*(m.LookUp(n, run) for n in range(1, 1001)))
        await until(lambda: not session.is_reading and session.is_congested)
        for number in range(20):
            other.call(run, bytes(MIB))
            await other.append(start(other.an_id(f"other-{number}")))
        assert session.transport.get_write_buffer_size() < limits.SESSION_BACKLOG_BYTES + 2 * MIB
        await pass_time(1.6 * LEASE_S, other)

        await other.until(lambda: len(other.leases) == 64)
        assert site.refused == {"not_reading": 1}


@with_manual_time
async def test_a_worker_that_sends_heartbeats_but_reads_no_answers_is_cut_off(tmp_path):
    async with served(tmp_path) as site:
        deaf, other = await site.pair()

        deaf.stop_reading()
        for number in range(1, 21):
            if not site.refused:
                deaf.send(m.Heartbeat(number, deaf.stamp))
            await pass_time(LEASE_S / 5, other)

        await other.until(lambda: len(other.leases) == 64)
        assert site.refused == {"not_reading": 1}


@with_manual_time
async def test_a_slow_client_is_told_to_ask_again_instead_of_being_buffered_for(tmp_path):
    async with served(tmp_path) as site:
        worker, client = await site.owner(), await site.client()
        for _ in range(20):
            client.call("a")
        await client.beat()

        client.writer.transport.pause_reading()
        for _ in range(20):
            worker.send(m.Answer((await worker.expect(m.RoutedCall)).number, bytes(MIB)))
        await worker.beat()
        client.writer.transport.resume_reading()
        await client.beat()

        assert len(client.all_of(m.Answer | m.Retry)) == 20
        assert 4 <= len(client.all_of(m.Answer)) <= 6


@with_manual_time
async def test_a_journal_larger_than_a_frame_and_more_than_the_window_get_through(tmp_path):
    async with served(tmp_path) as site:
        worker = await site.owner()
        large = [start(f"run-{n}", payload=bytes(4 * MIB)) for n in range(10)]

        worker.send(worker.appending(*large), worker.appending(start("last")))
        await worker.expect(m.Committed, ticket=11)
        await worker.append(*(turn("last", position=n, payload=bytes(4 * MIB)) for n in (1, 2, 3)))

        assert len((await worker.look_up("last")).run.journal) > 12 * MIB


# ---------------------------------------------------------------- credentials


@pytest.mark.parametrize(("is_shared", "mode"), [(False, 0o600), (True, 0o660)])
@with_manual_time
async def test_the_socket_is_private_and_is_removed_at_the_end(tmp_path, is_shared, mode):
    async with served(tmp_path, share_socket=is_shared) as site:
        assert stat.S_IMODE(site.server.socket.stat().st_mode) == mode

    assert not site.server.socket.exists()


@with_manual_time
async def test_a_socket_of_a_running_server_is_not_taken_over(tmp_path):
    async with served(tmp_path) as site:
        with pytest.raises(ConfigError, match="another process listens there"):
            async with served(tmp_path):
                pass

        await site.owner()


@with_manual_time
async def test_a_deleted_socket_is_created_again_and_its_sessions_go_on(tmp_path, caplog):
    folder = tmp_path / "run"
    folder.mkdir()
    async with served(folder) as site:
        owner = await site.owner()
        shutil.rmtree(folder)
        await pass_time(2 * LEASE_S, owner)
        assert caplog.text.count("no new worker or client can use the Unix socket") == 1

        folder.mkdir()
        await pass_time(LEASE_S, owner)

        await site.client()
        assert (len(owner.leases), owner.is_closed) == (64, False)
        assert caplog.text.count("the server has created it again") == 1
    assert not site.server.socket.exists()


def test_an_address_for_other_machines_needs_certificates(tmp_path):
    with pytest.raises(ConfigError, match=r"server\.plain = true"):
        Server.open(tmp_path, listen="192.0.2.1:7002")


@pytest.fixture
def authority():
    pytest.importorskip("cryptography", reason="cryptography is not for this platform")
    from fusee.io.net.dev_certificates import Authority

    return Authority


def secured(tmp_path, authority):
    files = authority.at(tmp_path / "tls", "orders").issue(tmp_path / "tls", "a")
    return served(
        tmp_path,
        listen=f"127.0.0.1:{free_ports(1)[0]}",
        cert_file=files.certificate,
        key_file=files.key,
        ca_file=files.authority,
    )


def context_of(directory, authority, name):
    files = authority.at(directory, "orders").issue(directory, "caller", names=[name])
    return Tls(files).calling


@pytest.mark.parametrize(
    ("name", "is_admitted"),
    [
        ("w.orders.fusee-worker.internal", True),
        ("b.orders.fusee.internal", True),
        ("w.billing.fusee-worker.internal", False),
        ("orders.example.com", False),
    ],
)
@with_manual_time
async def test_only_certificates_of_the_cluster_get_a_session(
    tmp_path, authority, name, is_admitted
):
    async with secured(tmp_path, authority) as site:
        tls = context_of(tmp_path / "tls", authority, name)

        if is_admitted:
            await (await site.owner(tcp=True, tls=tls)).append(start("a"))
        else:
            assert await (await site.connect(tcp=True, tls=tls)).end_reason() == "certificate"


@pytest.mark.parametrize("how", ["no TLS", "no certificate", "another authority"])
@with_manual_time
async def test_an_unauthenticated_caller_gets_no_session(tmp_path, authority, how):
    async with secured(tmp_path, authority) as site:
        tls = None
        if how == "another authority":
            tls = context_of(tmp_path / "other", authority, worker_certificate_name("orders", "w"))
        elif how == "no certificate":
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            tls.check_hostname = False
        if tls is not None:
            tls.load_verify_locations(tmp_path / "tls" / "ca.pem")

        caller = await site.connect(tcp=True, tls=tls)
        caller.say_hello(takes_shards=True)
        await until(lambda: caller.is_closed and site.refused)

        assert (caller.received, site.refused) == ([], {"no TLS": 1})
        await site.owner()


@with_manual_time
async def test_sessions_end_when_their_authority_is_removed(tmp_path, authority):
    async with secured(tmp_path, authority) as site:
        name = worker_certificate_name("orders", "w")
        old = await site.owner(tcp=True, tls=context_of(tmp_path / "tls", authority, name))
        tls = context_of(tmp_path / "new", authority, name)
        authority.at(tmp_path / "new", "orders").issue(tmp_path / "new", "a")

        shutil.copytree(tmp_path / "new", tmp_path / "tls", dirs_exist_ok=True)
        await site.join(tcp=True, tls=tls, takes_shards=False)

        assert "certificates" in (await old.expect(m.SessionEnd)).text


def test_a_worker_does_not_take_another_workers_certificate_for_its_server():
    own = {worker_certificate_name("orders", "w")}

    assert check_server_certificate(own, {"a.orders.fusee.internal"}) is None
    assert check_server_certificate(own, {"a.billing.fusee.internal"}) is not None
    assert check_server_certificate(own, own) is not None
