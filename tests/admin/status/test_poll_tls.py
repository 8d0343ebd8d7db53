"""Operators connect with any certificate of the cluster; others get a clear refusal."""

from __future__ import annotations

import asyncio
import ssl

import pytest

pytest.importorskip("cryptography", reason="cryptography is not for this platform")

from fusee.admin.status.poll import NoAnswer, _classify_error, ask
from fusee.admin.status.replies import PollFailure
from fusee.io.net.dev_certificates import Authority
from fusee.io.net.tls import Tls
from fusee.wire.admin_messages import GetStatus
from fusee.wire.frame import MAGIC
from tests.support.aio import in_loop
from tests.support.fakes.fake_replicas import ScriptedHandler, listening
from tests.support.fakes.replica_statuses import standing


def secured(path, name, cluster="orders"):
    """What a replica, or an operator, of a cluster shows."""
    path.mkdir(exist_ok=True)
    return Tls(Authority.at(path, cluster).issue(path, name))


async def trouble_of(address, tls):
    with pytest.raises(NoAnswer) as caught:
        await ask(address, GetStatus(), tls, 10)
    return caught.value


@in_loop
async def test_a_certificate_of_the_cluster_is_let_in(tmp_path):
    desk = ScriptedHandler(lambda question: standing(0))
    async with listening(desk, tls=secured(tmp_path, "r0")) as address:
        bastion = secured(tmp_path, "bastion")
        assert await ask(address, GetStatus(), bastion, 10) == standing(0)


@in_loop
async def test_another_authority_s_certificate_is_not_authorised(tmp_path):
    async with listening(ScriptedHandler(None), tls=secured(tmp_path / "ours", "r0")) as address:
        error = await trouble_of(address, secured(tmp_path / "theirs", "r0"))
    assert error.trouble is PollFailure.NOT_AUTHORISED
    assert "another authority" in str(error)


@in_loop
async def test_another_cluster_s_certificate_is_not_authorised(tmp_path):
    """Of one authority, which serves two clusters against all advice."""
    tls = secured(tmp_path, "r0", "payments")
    async with listening(ScriptedHandler(None), tls=tls) as address:
        error = await trouble_of(address, tls)
    assert error.trouble is PollFailure.NOT_AUTHORISED
    assert "*.orders.fusee.internal is expected" in str(error)


@in_loop
async def test_who_speaks_tls_to_who_does_not_is_told_so(tmp_path):
    tls = secured(tmp_path, "r0")
    async with listening(ScriptedHandler(None), tls=tls) as address:
        error = await trouble_of(address, None)
        assert "if it requires TLS, give --tls-cert" in str(error)
    async with listening(ScriptedHandler(None)) as address:
        error = await trouble_of(address, tls)
        assert "does not speak TLS" in str(error) or error.trouble is PollFailure.HUNG_UP


@pytest.mark.parametrize("moment", ["hello", "hello behind a proxy", "request"])
@in_loop
async def test_a_replica_that_dies_is_no_reason_to_advise_tls(moment):
    received = []

    async def die(reader, writer):
        received.append(await reader.read(4096))
        if moment == "hello":
            server.close()
        elif moment == "request":
            from_replica, to_replica = await asyncio.open_connection(*replica.split(":"))
            to_replica.write(received[0])
            writer.write(await from_replica.read(4096))
            to_replica.close()
            await reader.read(4096)
        writer.close()

    server = await asyncio.start_server(die, "127.0.0.1", 0)
    async with server, listening(ScriptedHandler(None)) as replica:
        address = f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
        error = await trouble_of(address, None)

    assert str(error) == f"{address} hung up without an answer"
    assert error.was_sent == (moment == "request")
    if error.was_sent:  # A replica without TLS would log a handshake as a fault.
        assert all(data.startswith(MAGIC) for data in received)


def test_a_certificate_that_has_ended_is_not_taken_for_a_foreign_one():
    error = ssl.SSLCertVerificationError()
    error.verify_code, error.verify_message = 10, "certificate has expired"
    trouble, text = _classify_error(error, "10.0.4.11:7001", None)
    assert trouble is PollFailure.NOT_AUTHORISED
    assert (
        text == "10.0.4.11:7001 presents a certificate that is out of date: certificate has expired"
    )
