"""A step worker's connection reads each form of response that a proxy may send."""

import socket
import threading
from contextlib import closing

import pytest

from fusee import ConfigError
from fusee.step_worker.connection import Connection, StepApi

BODY = b'{"attempts": [], "stop": ["%s"], "lease": 10.0}' % (b"t" * 20_000)
OK = b"HTTP/1.1 200 OK\r\n"
LENGTH = b"Content-Length: %d\r\n" % len(BODY)
CHUNKED = b"Transfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n" % (len(BODY), BODY)
PLAIN = OK + b"Server: x\r\n" + LENGTH + b"Via: y\r\n\r\n" + BODY


def serve(listener, connections, heads):
    """Answer with the responses of each connection in turn, and then close it."""
    for responses in connections:
        connection, _ = listener.accept()
        with connection, connection.makefile("rb") as reader:
            for response in responses:
                heads.append(b"".join(iter(reader.readline, b"\r\n")).decode())
                assert reader.read(2) == b"{}"
                connection.sendall(response)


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
    ],
    ids=["plain", "chunked", "both", "continue", "closing", "no length", "cut short"],
)
def test_two_requests_get_their_answers(connections):
    heads = []
    with socket.create_server(("127.0.0.1", 0)) as listener:
        address = f"127.0.0.1:{listener.getsockname()[1]}"
        server = threading.Thread(target=serve, args=(listener, connections, heads), daemon=True)
        server.start()
        with closing(Connection(StepApi([f"{address}/my app"], "secret"))) as connection:
            answers = [connection.post("poll", {}) for _ in range(2)]
        server.join()

    assert [answer.stop for answer in answers] == [["t" * 20_000]] * 2
    assert heads[0].startswith(f"POST /my%20app/api/v1/steps/poll HTTP/1.1\r\nHost: {address}\r\n")
    assert "\r\nAuthorization: Bearer secret\r\n" in heads[0]


def test_a_token_of_several_lines_is_refused():
    with pytest.raises(ConfigError, match="only the token"):
        StepApi(["127.0.0.1:7118"], "secret\nread")
