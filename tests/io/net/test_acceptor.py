"""While the descriptors are used up, no listener floods the log or spins. Then all accept again."""

from __future__ import annotations

import asyncio
import errno
import os
import socket
import ssl
import subprocess
import sys
import time
from contextlib import ExitStack

import pytest

from cluster.local.ports import free_ports
from fusee.admin.messages import AskInfo, OwnerInfo
from fusee.admin.socket.client import OwnerClient
from fusee.io.net.acceptor import RETRY_S, Acceptor
from fusee.io.net.listener import Listener
from tests.support.aio import in_loop
from tests.support.children import ROOT, environment
from tests.support.descriptors import no_descriptors_left
from tests.support.groups.probes import probe
from tests.support.waiting import until

SERVER = """
import asyncio, logging, socket, sys, threading
from fusee.runtime.config import EngineConfig, ServerConfig
from fusee.server import Server
from tests.support.descriptors import no_descriptors_left

kind, directory, listen, health, api = sys.argv[1:]
accept, failures = socket.socket.accept, {}

def counted(listener):
    try:
        return accept(listener)
    except OSError as error:
        if error.errno == 24:
            failures[listener.fileno()] = failures.get(listener.fileno(), 0) + 1
        raise

def use_up():
    with no_descriptors_left():
        print("used up", flush=True)
        sys.stdin.readline()
        while len(failures) < 5 or min(failures.values()) < 3:
            threading.Event().wait(0.01)
    print(max(failures.values()), flush=True)
    sys.stdin.read()

async def main():
    config = EngineConfig(health=health, api=api, server=ServerConfig(listen=listen))
    async with Server.open(directory, config=config):
        await asyncio.to_thread(use_up)

socket.socket.accept = counted
logging.basicConfig(level="WARNING")
if kind == "uvloop":
    import uvloop
    asyncio.new_event_loop = uvloop.new_event_loop  # Fusee's threads follow the application.
with asyncio.Runner(loop_factory=asyncio.new_event_loop) as runner:
    runner.run(main())
"""


@pytest.mark.real
@pytest.mark.parametrize("kind", ["asyncio", "uvloop"])
def test_each_listener_of_a_server_logs_one_line_and_then_serves_its_clients(tmp_path, kind):
    for module in (kind, "uvicorn"):
        pytest.importorskip(module, reason="this extra is not installed")
    ports = free_ports(3)
    _, health, api = addresses = [f"127.0.0.1:{port}" for port in ports]
    command = [sys.executable, "-c", SERVER, kind, str(tmp_path), *addresses]
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    with ExitStack() as stack:
        server = stack.enter_context(
            subprocess.Popen(command, cwd=ROOT, env=environment(), text=True, **pipes)
        )
        stack.callback(server.kill)
        assert server.stdout.readline() == "used up\n", server.stderr.read()
        began_s = time.monotonic()
        clients = [
            stack.enter_context(socket.create_connection(("127.0.0.1", port), 300))
            for port in ports
        ]
        clients[1].sendall(b"GET /livez HTTP/1.1\r\n\r\n")
        worker = stack.enter_context(socket.socket(socket.AF_UNIX))
        with pytest.MonkeyPatch.context() as patch:
            patch.chdir(tmp_path)  # The whole path may be too long for a socket.
            worker.connect("server.sock")
        owner = stack.enter_context(OwnerClient.connect(tmp_path, 300))
        print(file=server.stdin, flush=True)

        assert int(server.stdout.readline()) <= 2 + (time.monotonic() - began_s) / RETRY_S
        assert clients[1].recv(12) == b"HTTP/1.1 200"
        assert isinstance(owner.ask(AskInfo()), OwnerInfo)
        assert (probe(health, "/livez")[0], probe(api, "/api/v1/runs")[0]) == (200, 200)
        for client in (clients[0], worker):
            client.sendall(bytes(64))
            assert client.recv(1) is not None  # The server hangs up on what is no worker.
        log = server.communicate()[1]

    lines = [line for line in log.splitlines() if "cannot accept connections" in line]
    assert len(lines) == len(set(lines)) == 5, log
    assert "Traceback" not in log, log


@pytest.mark.parametrize("has_tls", [False, True])
@in_loop
async def test_a_replica_listener_can_close_while_it_waits_for_descriptors(
    caplog, monkeypatch, has_tls
):
    # In a process that has had no diagnostic yet, the report cannot import the catalogue.
    monkeypatch.delitem(sys.modules, "fusee.base.diagnostics.catalogue", raising=False)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER) if has_tls else None
    listener = Listener(asyncio.Protocol, pytest.fail, tls, 300)
    port = await listener.open("127.0.0.1", 0)
    with socket.create_connection(("127.0.0.1", port), 300), no_descriptors_left():
        await until(lambda: os.strerror(errno.EMFILE) in caplog.text)
        await listener.close()
    await asyncio.sleep(RETRY_S)

    (line,) = caplog.messages
    assert line.endswith("[connections-not-accepted]")


@in_loop
async def test_a_connection_sends_small_messages_at_once():
    accepted = asyncio.get_running_loop().create_future()
    with socket.create_server(("127.0.0.1", 0)) as listener:
        acceptor = Acceptor(listener, "it", lambda connection, _: accepted.set_result(connection))
        with socket.create_connection(listener.getsockname()), await accepted as connection:
            acceptor.pause()

            assert connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY)
