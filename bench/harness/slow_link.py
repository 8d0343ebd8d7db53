"""Relays on loopback that give TCP connections a round trip of 1 ms.

Unlike the kernel's netem, they need no privileges and no optional module.
"""

from __future__ import annotations

import ctypes
import socket
from contextlib import suppress
from pathlib import Path
from threading import Thread
from time import perf_counter_ns

from bench.preload import compiled

HOST = "127.0.0.1"
ONE_WAY_NS = 500_000


class SlowLinks:
    """Starts relays in threads of this process. Call `close` to stop accepting connections."""

    def __init__(self, place: Path) -> None:
        self._forward = ctypes.CDLL(compiled("slow_link", place)).forward
        self._listeners: list[socket.socket] = []

    def route(self, address: str) -> str:
        """Return the address of a new relay to an address on loopback."""
        return f"{HOST}:{self._listen(int(address.removeprefix(f'{HOST}:')))}"

    def round_trips_ns(self, count: int) -> list[int]:
        """Time so many round trips of one byte through a relay."""
        took: list[int] = []
        with (
            socket.create_server((HOST, 0)) as server,
            socket.create_connection((HOST, self._listen(server.getsockname()[1]))) as near,
            server.accept()[0] as far,
        ):
            for _ in range(count):
                began = perf_counter_ns()
                near.sendall(b"x")
                far.sendall(far.recv(1))
                near.recv(1)
                took.append(perf_counter_ns() - began)
        return took

    def close(self) -> None:
        for listener in self._listeners:
            listener.shutdown(socket.SHUT_RDWR)  # This ends a waiting `accept`.
            listener.close()

    def _listen(self, target: int) -> int:
        self._listeners.append(listener := socket.create_server((HOST, 0)))
        Thread(target=self._accept, args=(listener, target), daemon=True).start()
        return int(listener.getsockname()[1])

    def _accept(self, listener: socket.socket, target: int) -> None:
        with suppress(OSError):
            while True:
                Thread(target=self._relay, args=(listener.accept()[0], target), daemon=True).start()

    def _relay(self, near: socket.socket, target: int) -> None:
        # A replica that is still starting refuses the connection, and its peer then tries again.
        with suppress(ConnectionError), near, socket.create_connection((HOST, target)) as far:
            for end in (near, far):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            back = Thread(
                target=self._forward, args=(far.fileno(), near.fileno(), ONE_WAY_NS), daemon=True
            )
            back.start()
            self._forward(near.fileno(), far.fileno(), ONE_WAY_NS)
            back.join()
