"""Connections under a certificate authority end when that authority is rotated out."""

from __future__ import annotations

import asyncio
import os
import socket
import ssl
import time

import msgspec
import pytest

pytest.importorskip("cryptography", reason="cryptography is not for this platform")

from fusee.admin.status.poll import NoAnswer, ask
from fusee.admin.status.replies import PollFailure
from fusee.io.net.dev_certificates import Authority
from fusee.io.net.tls import Tls
from fusee.wire.admin_messages import GetStatus
from fusee.wire.frame import WireFrameKind, encode_frame
from fusee.wire.hello import ADMIN_FORMAT, AdminHello
from tests.io.net.test_peers import group
from tests.io.net.test_tls import DAY_S
from tests.support.aio import in_loop, spin, until
from tests.support.fakes.fake_replicas import ScriptedHandler
from tests.support.fakes.replica_statuses import standing
from tests.wire.groups import replica

HELLO = encode_frame(WireFrameKind.HELLO, msgspec.msgpack.encode(AdminHello(ADMIN_FORMAT)))


def secured(path, name):
    return Tls(Authority.at(path, "orders").issue(path, name))


def rotate(path):
    """Put the files of another authority in the place of replica b's."""
    new = path / "new"
    new.mkdir()
    Authority.at(new, "orders").issue(new, "b")
    for file in new.iterdir():
        file.replace(path / file.name)


@in_loop
async def test_nobody_gets_in_by_resuming_what_an_earlier_authority_allowed(tmp_path):
    own, thief = secured(tmp_path, "b"), secured(tmp_path, "thief").calling
    thief.verify_mode = ssl.CERT_NONE

    def say_hello(port, session=None):
        with (
            socket.create_connection(("127.0.0.1", port), timeout=300) as plain,
            thief.wrap_socket(plain, session=session) as connection,
        ):
            connection.sendall(HELLO)
            if not connection.recv(1):
                raise ConnectionResetError
            return connection.session

    async with group(replica("b"), tls={"b": own}, handler=ScriptedHandler(None), hello_s=300) as (
        _,
        ports,
    ):
        session = await asyncio.to_thread(say_hello, ports[1])
        rotate(tmp_path)

        with pytest.raises((ssl.SSLError, ConnectionError)):
            await asyncio.to_thread(say_hello, ports[1], session)


def renew(path):
    """Give replica b another certificate of the same authority."""
    renewed = Authority.at(path, "orders", days=500).issue(path / "renewed", "b")
    renewed.certificate.replace(path / "b.pem")
    renewed.key.replace(path / "b.key")


def add_an_authority(path):
    Authority("orders").write(path / "new")
    with (path / "ca.pem").open("ab") as both:
        both.write((path / "new" / "ca.pem").read_bytes())


async def ask_across(change, path, days=0):
    """Return the answer to a question that is open while files change, and so many days pass."""
    own, operator = secured(path, "b"), secured(path, "bastion")
    is_due = asyncio.Event()

    async def answer(question):
        await is_due.wait()
        return standing(0)

    desk = ScriptedHandler(answer)
    async with group(replica("b"), tls={"b": own}, handler=desk, hello_s=300) as ((b,), ports):
        asking = asyncio.create_task(ask(f"127.0.0.1:{ports[1]}", GetStatus(), operator, 300))
        await until(lambda: bool(desk.asked))
        change(path)
        own.tick(time.time() + days * DAY_S)
        assert own.reloads["ok"] == 1
        b.peers.tick()
        b.peers.tick()  # The next tick may come before the end is told.
        await spin()
        is_due.set()
        return await asking


@pytest.mark.parametrize(("change", "days"), [(rotate, 0), (renew, 400)])
@in_loop
async def test_an_operator_whom_the_new_files_would_refuse_is_hung_up_on(tmp_path, change, days):
    with pytest.raises(NoAnswer) as caught:
        await ask_across(change, tmp_path, days)
    assert caught.value.trouble is PollFailure.HUNG_UP


@pytest.mark.parametrize("change", [renew, add_an_authority])
@in_loop
async def test_an_operator_whom_the_new_files_would_let_in_gets_its_answer(tmp_path, change):
    assert await ask_across(change, tmp_path) == standing(0)


@in_loop
async def test_an_operator_whose_connection_breaks_behind_a_renewal_stops_nobody(tmp_path):
    own, operator = secured(tmp_path, "b"), secured(tmp_path, "bastion").calling
    desk = ScriptedHandler(None)
    async with group(replica("b"), tls={"b": own}, handler=desk, hello_s=300) as ((b,), ports):

        def come() -> ssl.SSLSocket:
            visitor = operator.wrap_socket(socket.create_connection(("127.0.0.1", ports[1])))
            visitor.sendall(HELLO)
            visitor.recv(1)
            return visitor

        with await asyncio.to_thread(come) as visitor:
            renew(tmp_path)
            own.tick(time.time())
            os.write(visitor.fileno(), b"\x17\x03\x03\x00\x20" + bytes(32))  # No key opens it.

            await until(lambda: b.peers.tick() or not b.peers._admin_connections)
