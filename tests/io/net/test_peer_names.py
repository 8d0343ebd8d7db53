"""A replica reaches a peer by its host name, on asyncio's loop and on uvloop."""

from __future__ import annotations

import asyncio
import socket

import pytest

from fusee.wire.hello import Purpose
from tests.io.net.test_peers import Replica
from tests.support.aio import run_on, until
from tests.wire.groups import replica

pytestmark = pytest.mark.parametrize("library", ["asyncio", "uvloop"])

INVALID_NAME = "not a host"
"""The resolver refuses it without asking a name server."""


def test_a_peer_is_reached_at_one_of_the_addresses_of_its_name(library: str) -> None:
    async def main() -> None:
        caller, called = Replica(replica("a")), Replica(replica("b"))
        port = await called.peers.listen("127.0.0.1", 0)

        assert await caller.peers.call_once(1, Purpose.PROTOCOL, "localhost", port)

        await until(lambda: caller.peers.connected == {1})
        await caller.peers.close()
        await called.peers.close()

    run_on(library, main())


def test_a_look_up_that_fails_after_its_call_was_cancelled_logs_nothing(library: str) -> None:
    async def main() -> None:
        peers = Replica(replica("a")).peers
        call = asyncio.create_task(peers.call_once(1, Purpose.PROTOCOL, INVALID_NAME, 1))
        await asyncio.sleep(0)

        call.cancel()

        await asyncio.wait([call])
        for _ in range(10):  # Let the first look-up end too.
            with pytest.raises(socket.gaierror):
                await asyncio.get_running_loop().getaddrinfo(INVALID_NAME, 1)
        await peers.close()

    run_on(library, main())  # Fails if anything reaches the loop's exception handler.
