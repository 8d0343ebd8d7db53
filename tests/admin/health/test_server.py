"""The health port keeps answering probes whatever other clients send."""

from __future__ import annotations

import errno
import json
import socket
import subprocess
import sys
from contextlib import ExitStack, closing, contextmanager, suppress

import pytest

from cluster.local.ports import free_ports
from fusee.admin.health.checks import EngineStage, Vitals
from fusee.admin.health.http import HEAD_BYTES_MAX
from fusee.admin.health.server import HealthServer
from fusee.base.limits import HEALTH_CONNECTIONS_MAX
from tests.support.children import ROOT
from tests.support.groups.probes import probe


@contextmanager
def served(stage=EngineStage.OPEN):
    (port,) = free_ports(1)
    server = HealthServer(lambda: Vitals(stage=stage, leads=True, has_quorum=True, lag_ms=0.0))
    server.open("127.0.0.1", port)
    try:
        yield port
    finally:
        server.close()


def sent(port: int, data: bytes) -> bytes:
    """Send bytes and return all that comes back."""
    with socket.create_connection(("127.0.0.1", port), timeout=300) as connection:
        connection.sendall(data)
        answer = b""
        while part := connection.recv(65536):
            answer += part
        return answer


def test_a_probe_is_answered_and_hung_up_on():
    with served() as port:
        answer = sent(port, b"GET /livez HTTP/1.0\r\n\r\n")

    head, _, body = answer.partition(b"\r\n\r\n")
    assert head.startswith(b"HTTP/1.1 200 OK\r\n")
    assert b"connection: close" in head.split(b"\r\n")
    assert body == b"[+]loop ok\n[+]engine ok\n"


def test_head_has_the_headers_of_get_and_no_body():
    with served(EngineStage.OPENING) as port:
        with_body = sent(port, b"GET /readyz HTTP/1.1\r\nHost: a\r\n\r\n")
        without = sent(port, b"HEAD /readyz HTTP/1.1\r\nHost: a\r\n\r\n")

    assert without.startswith(b"HTTP/1.1 503 Service Unavailable\r\n")
    assert without == with_body.partition(b"\r\n\r\n")[0] + b"\r\n\r\n"


@pytest.mark.parametrize(
    "head",
    [
        pytest.param(b"OPTIONS /primary HTTP/1.0", id="option httpchk /primary"),
        pytest.param(
            b"OPTIONS /primary HTTP/1.1\r\nhost: a\r\ncontent-length: 0\r\nconnection: close",
            id="http-check send uri /primary ver HTTP/1.1",
        ),
        pytest.param(
            b"GET /readyz?verbose HTTP/1.1\r\nHost: a:7003\r\nUser-Agent: kube-probe/1.31\r\n"
            b"Accept: */*\r\nConnection: close",
            id="kubelet",
        ),
    ],
)
@pytest.mark.parametrize(
    ("stage", "code"), [(EngineStage.OPEN, b"200"), (EngineStage.CLOSING, b"503")]
)
def test_the_probes_of_haproxy_and_kubernetes_get_the_verdict(head, stage, code):
    with served(stage) as port:
        answer = sent(port, head + b"\r\n\r\n")

    assert answer.split(b" ")[1] == code
    assert b"\r\nallow: GET, HEAD, OPTIONS\r\n" in answer


@pytest.mark.parametrize(
    ("data", "first"),
    [
        (b"POST /livez HTTP/1.1\r\n\r\n", b"HTTP/1.1 405 "),
        (b"\x16\x03\x01\r\n\r\n", b"HTTP/1.1 400 "),
        (b"GET /" + b"a" * HEAD_BYTES_MAX, b"HTTP/1.1 431 "),
    ],
)
def test_what_is_no_probe_is_refused_and_the_next_one_is_answered(data, first):
    with served() as port:
        assert sent(port, data).startswith(first)
        assert probe(f"127.0.0.1:{port}", "/livez")[0] == 200


def test_what_is_refused_is_counted_and_logged_once_and_a_knock_is_not(caplog):
    with served() as port:
        for data in 2 * (b"\x16\r\n\r\n", b"GET /" + b"a" * HEAD_BYTES_MAX, b"GET /li", b""):
            with socket.create_connection(("127.0.0.1", port)) as connection:
                connection.sendall(data)
                connection.shutdown(socket.SHUT_WR)
                connection.recv(1)
        page = json.loads(probe(f"127.0.0.1:{port}", "/status.json")[1])

    assert page["refused"] == {"not a probe": 4, "cut off": 2}
    assert caplog.text.count("at the health port") == 2


@pytest.mark.parametrize("data", [b"", b"GET /li"])
def test_the_oldest_of_too_many_who_do_not_ask_gives_way_to_a_probe(data, caplog):
    with served() as port, ExitStack() as stack:
        silent = []
        for _ in range(HEALTH_CONNECTIONS_MAX):
            silent.append(stack.enter_context(socket.create_connection(("127.0.0.1", port))))
            silent[-1].sendall(data)

        assert probe(f"127.0.0.1:{port}", "/livez")[0] == 200

        with suppress(ConnectionResetError):
            assert silent[0].recv(1) == b""
        page = json.loads(probe(f"127.0.0.1:{port}", "/status.json")[1])
        assert page["refused"] == {"too many": 1}
        assert caplog.text.count("at the health port") == 1


def test_an_address_that_is_taken_is_named():
    with closing(socket.create_server(("127.0.0.1", 0))) as taken:
        port = taken.getsockname()[1]
        with pytest.raises(
            OSError, match=f"cannot open the health port at 127.0.0.1:{port}"
        ) as refused:
            HealthServer(lambda: Vitals(stage=EngineStage.OPEN)).open("127.0.0.1", port)

    assert refused.value.errno == errno.EADDRINUSE


FORKER = """
import os
from cluster.local.ports import free_ports
from fusee.admin.health.checks import EngineStage, Vitals
from fusee.admin.health.server import HealthServer
import socket

(port,) = free_ports(1)
server = HealthServer(lambda: Vitals(stage=EngineStage.OPEN))
server.open("127.0.0.1", port)
begun, child_begins = os.pipe()
over, parent_ends = os.pipe()
child = os.fork()
if not child:
    os.close(parent_ends)
    os.write(child_begins, b"x")
    os.read(over, 1)  # It lives until its parent has done.
    os._exit(0)
os.read(begun, 1)
server.close()
socket.create_server(("127.0.0.1", port)).close()
os.close(parent_ends)
os.waitpid(child, 0)
"""


@pytest.mark.real
def test_a_forked_child_does_not_keep_the_port():
    done = subprocess.run(
        [sys.executable, "-c", FORKER], cwd=ROOT, capture_output=True, text=True, check=False
    )

    assert done.returncode == 0, done.stderr


def test_the_port_is_free_after_the_end_though_somebody_hangs_on():
    with served() as port:
        hanging = socket.create_connection(("127.0.0.1", port))
        assert probe(f"127.0.0.1:{port}", "/livez")[0] == 200

    with hanging, closing(socket.create_server(("127.0.0.1", port))):
        assert hanging.recv(1) == b""


def test_an_end_while_somebody_hangs_on_logs_nothing(caplog):
    with ExitStack() as stack, served() as port:
        stack.enter_context(socket.create_connection(("127.0.0.1", port)))
        assert probe(f"127.0.0.1:{port}", "/livez")[0] == 200

    assert caplog.text == ""
