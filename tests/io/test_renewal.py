"""Whom an authority has let in is not heard any more once that authority is rotated out."""

from __future__ import annotations

import asyncio
import socket
import ssl

import msgspec
import pytest

pytest.importorskip("cryptography", reason="cryptography is not for this platform")

from fusee.io.dev_certificates import Authority
from fusee.io.tls import Tls
from fusee.wire.frame import FrameKind, encode_frame
from fusee.wire.hello import ADMIN_FORMAT, AdminHello
from tests.io.test_peers import group
from tests.support.aio import in_loop
from tests.support.desks import GivenDesk
from tests.wire.groups import replica

HELLO = encode_frame(FrameKind.HELLO, msgspec.msgpack.encode(AdminHello(ADMIN_FORMAT)))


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

    async with group(replica("b"), tls={"b": own}, desk=GivenDesk(None), hello_s=300) as (_, ports):
        session = await asyncio.to_thread(say_hello, ports[1])
        rotate(tmp_path)

        with pytest.raises((ssl.SSLError, ConnectionError)):
            await asyncio.to_thread(say_hello, ports[1], session)
