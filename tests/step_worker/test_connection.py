"""A step worker's connection reads each form of response that a proxy may send."""

import asyncio
import socket
import threading
import time
from contextlib import closing, suppress

import pytest

from fusee import ConfigError, EncodeError
from fusee.step_worker.api import StepApi

BODY = b'{"attempts": [], "stop": ["%s"], "lease": 10.0}' % (b"t" * 20_000)
LARGE_BYTES = 16 * 2**20
OK = b"HTTP/1.1 200 OK\r\n"
LENGTH = b"Content-Length: %d\r\n" % len(BODY)
CHUNKED = b"Transfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n" % (len(BODY), BODY)
PLAIN = OK + b"Server: x\r\n" + LENGTH + b"Via: y\r\n\r\n" + BODY


def post(api, route, *bodies):
    async def post_each():
        with closing(api):
            return [await api.post(route, body) for body in bodies]

    return asyncio.run(post_each())


def serve(listener, connections, heads, piece_bytes=LARGE_BYTES):
    """Answer with the responses of each connection in turn, and then close it."""
    for responses in connections:
        connection, _ = listener.accept()
        with connection, connection.makefile("rb") as reader:
            for response in responses:
                heads.append(b"".join(iter(reader.readline, b"\r\n")).decode())
                assert reader.read(2) == b"{}"
                for start in range(0, len(response), piece_bytes):
                    connection.sendall(response[start : start + piece_bytes])
                    time.sleep(0.0005 if start < 200 else 0)


@pytest.mark.parametrize(
    "connections",
    [
        [[PLAIN, PLAIN]],
        [[OK + CHUNKED, PLAIN]],
        [[OK + b"Content-Length: 3\r\n" + CHUNKED, PLAIN]],
        [[b"HTTP/1.1 100 Continue\r\n\r\n" + PLAIN, PLAIN]],
        [[OK + LENGTH + b"Connection: close\r\n\r\n" + BODY], [PLAIN]],
        [[OK + b"Server: x\r\n\r\n" + BODY], [PLAIN]],
        [[PLAIN, PLAIN[:-5]], [PLAIN]],
        [[PLAIN, b"HTTP/1.1 404 Not Found\r\n\r\n"], [OK + b"\r\nBack soon"], [PLAIN]],
        [[PLAIN, b'HTTP/1.1 404 Not Found\r\n\r\n{"error": {"message": "no route"}}'], [PLAIN]],
    ],
    ids=[
        "plain",
        "chunked",
        "both",
        "continue",
        "closing",
        "no length",
        "cut short",
        "deploy",
        "gateway",
    ],
)
@pytest.mark.parametrize("piece_bytes", [7, LARGE_BYTES])
def test_two_requests_get_their_answers(connections, piece_bytes):
    heads = []
    with socket.create_server(("127.0.0.1", 0)) as listener:
        address = f"127.0.0.1:{listener.getsockname()[1]}"
        server = threading.Thread(
            target=serve, args=(listener, connections, heads, piece_bytes), daemon=True
        )
        server.start()
        answers = post(StepApi([f"{address}/my app"], "secret"), "poll", {}, {})
        server.join()

    assert [answer.stop for answer in answers] == [["t" * 20_000]] * 2
    assert heads[0].startswith(f"POST /my%20app/api/v1/steps/poll HTTP/1.1\r\nHost: {address}\r\n")
    assert "\r\nAuthorization: Bearer secret\r\n" in heads[0]


def test_an_outage_is_reported_once(caplog):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        connections = [[b""], [b""], [PLAIN]]
        threading.Thread(target=serve, args=(listener, connections, []), daemon=True).start()
        post(StepApi([f"127.0.0.1:{listener.getsockname()[1]}"]), "poll", {})

    assert caplog.text.count("[engine-unreachable]") == 1


def post_large(answer, timeout_s):
    """Post a body that no socket buffer holds. `answer` gets each connection and its reader."""

    def accept():
        with suppress(OSError):
            while True:
                with listener.accept()[0] as accepted, accepted.makefile("rb") as reader:
                    b"".join(iter(reader.readline, b"\r\n"))
                    with suppress(OSError):
                        answer(accepted, reader)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=accept, daemon=True).start()
        api = StepApi([f"127.0.0.1:{listener.getsockname()[1]}"])
        api.timeout_s = timeout_s
        try:
            return post(api, "finish", {"a": "x" * (LARGE_BYTES - len('{"a":""}'))})[0]
        finally:
            with suppress(OSError):
                listener.shutdown(socket.SHUT_RDWR)


def test_a_body_that_takes_longer_than_the_timeout_gets_more_time():
    def answer(accepted, reader):
        time.sleep(0.2)
        reader.read(LARGE_BYTES)
        accepted.sendall(PLAIN)

    assert post_large(answer, timeout_s=0.1).lease == 10


def test_the_refusal_of_a_proxy_that_does_not_read_the_body_arrives():
    refusal = b"HTTP/1.1 413 Too Large\r\nContent-Length: 0\r\n\r\n"

    with pytest.raises(EncodeError, match="limit for the size of a body"):
        post_large(lambda accepted, _: accepted.sendall(refusal), timeout_s=60)


def test_a_token_of_several_lines_is_refused():
    with pytest.raises(ConfigError, match="only the token"):
        StepApi(["127.0.0.1:7118"], "secret\nread")
