"""The port for workers bounds the connections that it has refused and that are still open."""

from __future__ import annotations

import asyncio

from fusee.server import listener
from tests.support.aio import in_loop


@in_loop
async def test_refused_connections_are_bounded(monkeypatch):
    monkeypatch.setattr(listener, "CONNECTIONS_MAX", 2)
    monkeypatch.setattr(listener, "LINGER_S", 600)
    unopened = listener.WorkerListener(lambda: None, None, is_shared=False)
    port = await unopened.listen_tcp("127.0.0.1", 0)
    clients = [await asyncio.open_connection("127.0.0.1", port) for _ in range(3)]
    try:
        told = [b"recovering" in await reader.read() for reader, _ in clients]

        assert (told, len(unopened.connections)) == ([True, True, False], 2)
    finally:
        for _, writer in clients:
            writer.close()
        await unopened.close()
