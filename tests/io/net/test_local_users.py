"""Without TLS, the ports of replicas and servers admit only their own user and root (N-18)."""

import asyncio
import os
import socket
import sys
from contextlib import contextmanager

import pytest

from cluster.local.ports import free_ports
from fusee import Cluster, Engine
from fusee.io.net.local_users import End, user_by_netlink, user_by_table, user_refusal
from fusee.server import Server
from tests.support.aio import in_loop
from tests.support.waiting import until

pytestmark = pytest.mark.skipif(
    sys.platform != "linux" or os.geteuid() != 0, reason="giving a socket away needs root on Linux"
)
NOBODY = 65534
both_ways = pytest.mark.parametrize("user_of", [user_by_netlink, user_by_table])


def connected(host, port, user):
    client = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET)
    os.fchown(client.fileno(), user, -1)
    client.connect((host, port))
    return client


@contextmanager
def pair(user, listen="127.0.0.1", dial="127.0.0.1"):
    """Yield both ends of a connection that a user has opened."""
    try:
        family = socket.AF_INET6 if ":" in listen else socket.AF_INET
        listener = socket.create_server((listen, 0), family=family)
    except OSError:
        pytest.skip("this machine has no IPv6")
    with (
        listener,
        connected(dial, listener.getsockname()[1], user) as client,
        listener.accept()[0] as accepted,
    ):
        yield client, accepted


def ends_of(accepted):
    return End.of(accepted.getpeername()), End.of(accepted.getsockname())


@both_ways
@pytest.mark.parametrize(
    ("listen", "dial"),
    [("127.0.0.1", "127.0.0.1"), ("::1", "::1"), ("127.0.0.1", "::ffff:127.0.0.1")],
)
def test_the_user_of_a_connection_is_found(user_of, listen, dial):
    with pair(NOBODY, listen, dial) as (_, accepted):
        assert user_of(*ends_of(accepted)) == NOBODY


@both_ways
def test_a_client_that_has_sent_and_closed_does_not_pass_for_root(user_of):
    with pair(NOBODY) as (client, accepted):
        client.sendall(b"request")
        client.close()

        assert user_of(*ends_of(accepted)) is None
        assert user_refusal(accepted, "plain") == ""


def test_a_listener_at_the_clients_port_is_not_the_client():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        end = End.of(listener.getsockname())

        assert user_by_netlink(end, end._replace(port=1)) is None


def test_root_is_admitted_and_another_user_is_told_the_setting():
    with pair(0) as (_, own), pair(NOBODY) as (_, other):
        assert user_refusal(own, "plain") is None
        assert f"this is user {NOBODY}; use certificates, or set plain" in user_refusal(
            other, "plain"
        )


@pytest.mark.parametrize("plain", [False, True])
@in_loop
async def test_a_replica_drops_another_user_unless_it_is_plain(tmp_path, caplog, plain):
    (port,) = free_ports(1)
    cluster = Cluster("a", {"a": f"127.0.0.1:{port}"}, plain=plain)
    async with Engine.open(tmp_path, workflows=[], cluster=cluster):
        reader, writer = await asyncio.open_connection(sock=connected("127.0.0.1", port, NOBODY))
        if plain:
            writer.write(b"not a hello, but it is read" * 10)
        await reader.read()
        writer.close()
        await until(lambda: "connection-refused" in caplog.text, every_s=0.01)

    assert ("set cluster.plain" in caplog.text) != plain


@pytest.mark.parametrize("plain", [False, True])
@in_loop
async def test_a_server_refuses_a_worker_of_another_user_unless_it_is_plain(tmp_path, plain):
    (port,) = free_ports(1)
    async with Server.open(tmp_path, listen=f"127.0.0.1:{port}", plain=plain) as server:
        _, writer = await asyncio.open_connection(sock=connected("127.0.0.1", port, NOBODY))
        (connection,) = await until(lambda: server._listener.connections, every_s=0.01)
        refusal = server._listener.peer_of(connection._transport).refusal
        writer.close()

    assert (refusal is None) if plain else ("set server.plain" in refusal.text)
