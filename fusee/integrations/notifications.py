"""Listen for PostgreSQL's notification that a transaction has written to the outbox.

No library offers this for all drivers, so each driver's own connection is watched on the event
loop. A notification only shortens the relay's wait: it also polls.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

from fusee.integrations.outbox import CHANNEL

if TYPE_CHECKING:
    from collections.abc import Callable


async def listen(connection: Any, wake: Callable[[], None]) -> None:
    """Call `wake` at each notification, until the connection is lost. Then close it."""
    if hasattr(connection, "add_listener"):
        await _listen_asyncpg(connection, wake)
    elif hasattr(connection, "pgconn"):
        await _listen_psycopg(connection.pgconn, wake)
    elif hasattr(connection, "poll"):
        await _listen_psycopg2(connection, wake)
    else:
        connection.close()
        await asyncio.Event().wait()  # With other drivers the relay only polls.


async def _listen_asyncpg(connection: Any, wake: Callable[[], None]) -> None:
    def on_notification(*_: object) -> None:
        wake()

    def on_termination(_: object) -> None:
        lost.set()

    lost = asyncio.Event()
    try:
        connection.add_termination_listener(on_termination)
        await connection.add_listener(CHANNEL, on_notification)
        wake()
        await lost.wait()
    finally:
        connection.terminate()


async def _listen_psycopg(libpq: Any, wake: Callable[[], None]) -> None:
    def read() -> None:
        libpq.consume_input()
        while not libpq.is_busy() and libpq.get_result() is not None:
            pass
        while libpq.notifies() is not None:
            pass

    try:
        libpq.send_query(f"LISTEN {CHANNEL}".encode())
        await _watch(libpq.socket, read, wake)
    finally:
        libpq.finish()


async def _listen_psycopg2(connection: Any, wake: Callable[[], None]) -> None:
    def read() -> None:
        connection.poll()
        connection.notifies.clear()

    def subscribe() -> None:
        connection.autocommit = True
        connection.cursor().execute(f"LISTEN {CHANNEL}")

    try:
        await asyncio.to_thread(subscribe)
        wake()
        await _watch(connection.fileno(), read, wake)
    finally:
        connection.close()


async def _watch(socket: int, read: Callable[[], None], wake: Callable[[], None]) -> None:
    """Call `read` and `wake` whenever the socket has data. `read` raises if it has been closed."""
    loop, has_data = asyncio.get_running_loop(), asyncio.Event()
    while True:
        # The driver closes the socket when `read` fails, and it must not be registered then.
        loop.add_reader(socket, has_data.set)
        try:
            await has_data.wait()
        finally:
            loop.remove_reader(socket)
        has_data.clear()
        read()
        wake()
