"""Neither child processes nor idle callers can occupy a replica's port."""

from __future__ import annotations

import asyncio
import os
import signal
import socket
import ssl
from contextlib import suppress

import pytest

from fusee.io.net.listener import Listener
from tests.support.aio import in_loop


@pytest.mark.skipif(not hasattr(os, "fork"), reason="no fork here")
@pytest.mark.parametrize("kind", ["asyncio", "uvloop"])
@pytest.mark.real
def test_a_child_that_outlives_a_replica_keeps_neither_its_port_nor_its_connections(
    start_python, kind
):
    pytest.importorskip(kind, reason="uvloop is not for this platform")
    script = """
        import asyncio, importlib, os, resource, sys
        from contextlib import suppress
        from tests.io.net.test_peers import Replica
        from tests.wire.groups import replica

        async def main():
            b = Replica(replica("b"))
            print(await b.peers.listen("127.0.0.1", 0), flush=True)
            while not b.peers._all:
                await asyncio.sleep(0.001)
            opened = []
            with suppress(OSError):  # A fork that goes well needs no descriptor.
                resource.setrlimit(resource.RLIMIT_NOFILE, (64, 64))
                while True:
                    opened.append(os.dup(0))
            child = os.fork()
            if child == 0:
                sys.stdin.read()
                os._exit(0)
            print(child, flush=True)
            await asyncio.sleep(60)

        loops = importlib.import_module(sys.argv[1])
        with asyncio.Runner(loop_factory=loops.new_event_loop) as runner:
            runner.run(main())
    """
    with start_python(script, kind) as process:
        port = int(process.stdout.readline())
        with socket.create_connection(("127.0.0.1", port), timeout=30) as caller:
            child = int(process.stdout.readline())
            process.kill()
            process.wait()
            try:
                assert caller.recv(1) == b""
                socket.create_server(("127.0.0.1", port)).close()
            finally:
                os.kill(child, signal.SIGKILL)


@pytest.mark.parametrize("turns", range(5))
@in_loop
async def test_who_comes_while_the_door_closes_is_let_in_or_hung_up_on(turns: int):
    let_in: list[asyncio.BaseTransport] = []

    class Guest(asyncio.Protocol):
        def connection_made(self, transport: asyncio.BaseTransport) -> None:
            let_in.append(transport)

    door = Listener(Guest, pytest.fail, None, 1.0)
    port = await door.open("127.0.0.1", 0)
    with socket.create_connection(("127.0.0.1", port), timeout=300) as caller:
        for _ in range(turns):
            await asyncio.sleep(0)

        await door.close()

        for transport in let_in:
            transport.close()
        await asyncio.sleep(0)
        with suppress(ConnectionResetError):
            assert caller.recv(1) == b""


@pytest.mark.parametrize("turns", range(6))
@in_loop
async def test_who_comes_while_a_door_with_tls_closes_leaves_no_socket_behind(turns: int, recwarn):
    door = Listener(asyncio.Protocol, pytest.fail, ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), 300)
    port = await door.open("127.0.0.1", 0)
    await asyncio.sleep(0)  # It finds nobody, and waits.
    with socket.create_connection(("127.0.0.1", port), timeout=300) as caller:
        for _ in range(turns):
            await asyncio.sleep(0)

        await door.close()

        with suppress(ConnectionResetError):
            assert caller.recv(1) == b""
    assert [str(warning.message) for warning in recwarn] == []
