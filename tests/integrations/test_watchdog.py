"""A watch limits Fusee's own waits for the database, but not those of a step's function."""

import socket
from contextlib import ExitStack

import pytest

from fusee.integrations.watchdog import CHECK_S, SILENCE_S_MAX, Watch


@pytest.fixture
def ends():
    """The client's and the server's end of a connection on loopback."""
    with ExitStack() as stack:
        listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        client = stack.enter_context(socket.create_connection(listener.getsockname()))
        yield client, stack.enter_context(listener.accept()[0])


def let_pass(watch, time_s):
    for _ in range(round(time_s / CHECK_S)):
        watch.check()


def test_a_statement_without_an_answer_is_reported_and_then_given_up(ends):
    (client, server), slow = ends, []
    watch = Watch(on_slow=slow.append)
    watch.attach(client)
    watch.expect("the commit")

    let_pass(watch, SILENCE_S_MAX)
    assert (set(slow), watch.is_broken) == ({"the commit"}, False)
    let_pass(watch, CHECK_S)

    assert (watch.unanswered, client.recv(1), server.recv(1)) == ("the commit", b"", b"")
    watch.detach()


@pytest.mark.skipif(not hasattr(socket, "TCP_USER_TIMEOUT"), reason="only Linux has the option")
def test_a_long_function_keeps_its_connection_and_the_kernel_watches_the_peer(ends):
    client, _ = ends
    client.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 5)
    (watch := Watch()).attach(client)
    watch.expect("")

    let_pass(watch, 10 * SILENCE_S_MAX)
    watch.detach()

    options = socket.TCP_KEEPIDLE, socket.TCP_USER_TIMEOUT
    assert not watch.is_broken
    assert client.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE)
    assert [client.getsockopt(socket.IPPROTO_TCP, one) for one in options] == [5, 30_000]


def test_a_connection_that_has_gone_back_to_its_pool_is_left_alone(ends):
    client, server = ends
    (watch := Watch()).attach(client)
    watch.detach()

    watch.interrupt(is_async=False)
    client.send(b"x")

    assert server.recv(1) == b"x"
