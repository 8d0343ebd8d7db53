"""A client cannot take unbounded memory or time with the heads of its requests."""

from __future__ import annotations

import select
import socket
from contextlib import suppress

import pytest

from fusee.web import protocol
from fusee.web.protocol import HEAD_BYTES_MAX, HEADERS_MAX, WebProtocol
from tests.support.web import served_api
from tests.support.web_token import header_line

LOCAL = f"Host: localhost\r\n{header_line()}".encode()
GET = b"GET /api/v1/runs HTTP/1.1\r\n" + LOCAL
CHUNKED = GET.replace(b"GET", b"POST") + b"Transfer-Encoding: chunked\r\n\r\n"
MISSING = b"GET /none HTTP/1.1\r\n" + LOCAL + b"\r\n"


@pytest.fixture(scope="module")
def api():
    with served_api() as client:
        yield client


def connect(api):
    return socket.create_connection(("127.0.0.1", api.port), 60)


def head_of(size):
    return (GET + b"X: ").ljust(size - 4, b"x") + b"\r\n\r\n"


@pytest.mark.parametrize(
    ("head", "status"),
    [
        (head_of(HEAD_BYTES_MAX), 200),
        (head_of(HEAD_BYTES_MAX + 1), 431),
        (b"GET /".ljust(HEAD_BYTES_MAX, b"x"), 431),
        (GET + b"a:\r\n" * (HEADERS_MAX - 2) + b"\r\n", 200),
        (GET + b"a:\r\n" * (HEADERS_MAX - 1) + b"\r\n", 431),
        (GET + b"a:\r\n" * 2 * HEADERS_MAX, 431),
        (b"\0\r\n\r\n", 400),
    ],
    ids=["large", "too large", "long URL", "many", "too many", "too many so far", "not HTTP"],
)
def test_the_head_of_a_request_is_bounded(api, head, status):
    with connect(api) as client:
        client.sendall(head)

        assert client.recv(12) == b"HTTP/1.1 %d" % status


def test_trailers_are_bounded_too(api):
    with connect(api) as client, pytest.raises(ConnectionError):
        client.sendall(CHUNKED + b"1\r\n{\r\n0\r\nX: " + b"x" * (64 << 20))


@pytest.mark.parametrize(
    ("first", "then"),
    [(b"", b""), (GET + b"X: ", b"x"), (MISSING + GET + b"X: ", b"x"), (MISSING, b"\r\n")],
    ids=["silent", "first request", "second request", "empty lines"],
)
def test_a_slow_head_loses_its_connection(api, monkeypatch, first, then):
    monkeypatch.setattr(protocol, "HEAD_S", 0.1)
    with connect(api) as client, suppress(ConnectionError):
        client.sendall(first)
        for _ in range(3000):
            if select.select([client], [], [], 0.01)[0] and not client.recv(65_536):
                return
            client.sendall(then)
        pytest.fail("the connection is still open")


def test_a_slow_body_is_no_slow_head(api, monkeypatch):
    monkeypatch.setattr(protocol, "HEAD_S", 1.0)
    with connect(api) as client:
        client.sendall(CHUNKED[:-2] + b"Content-Type: application/json\r\n\r\n1\r\n{\r\n")

        assert not select.select([client], [], [], 1.2)[0]
        client.sendall(b"1\r\n}\r\n0\r\n\r\n")
        assert client.recv(10) == b"HTTP/1.1 4"


def test_pipelined_requests_are_all_answered_and_few_wait(api, monkeypatch):
    waiting, count = [], 300
    request = MISSING[:-2] + b"X: ".ljust(8192, b"x") + b"\r\n\r\n"
    complete = WebProtocol.on_response_complete

    def count_waiting(self):
        waiting.append(len(self.pipeline))
        complete(self)

    monkeypatch.setattr(WebProtocol, "on_response_complete", count_waiting)
    with connect(api) as client:
        client.sendall(request * count + MISSING[:-2] + b"Connection: close\r\n\r\n")
        answers = b"".join(iter(lambda: client.recv(65_536), b""))

    assert answers.count(b"HTTP/1.1 404") == count + 1
    assert max(waiting) <= 33, "asyncio reads 256 KiB at a time"
