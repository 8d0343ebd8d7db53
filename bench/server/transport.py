"""Compare a Unix socket with rings in shared memory that wake their reader through an eventfd.

Both sides use an event loop, as a worker and a server do. The child process answers each packet
with a short one. The ring is the cheapest that could work: one packet in flight, no wrapping and
no check for room. A real ring would cost more, so this comparison favours it.
"""

from __future__ import annotations

import asyncio
import mmap
import os
import socket
import subprocess
import sys
import time
from contextlib import ExitStack
from typing import TYPE_CHECKING, Protocol

from cluster.local.children import ROOT, end_with_parent
from fusee.loop.host_support import new_loop

if TYPE_CHECKING:
    from collections.abc import Sequence

RING_BYTES = 1 << 16
ANSWER = bytes(32)


class Channel(Protocol):
    """One end of a transport. `fd` becomes readable when a packet has arrived."""

    fd: int

    def send(self, packet: bytes) -> None: ...

    def receive(self) -> bytes: ...


class SocketChannel:
    """A packet is small enough to arrive in one read."""

    def __init__(self, fd: int) -> None:
        self.fd = fd

    def send(self, packet: bytes) -> None:
        os.write(self.fd, packet)

    def receive(self) -> bytes:
        return os.read(self.fd, RING_BYTES)


class RingChannel:
    """Each side writes to its half of the memory. The eventfd carries the packet's length."""

    def __init__(self, memory_fd: int, event_fds: Sequence[int], side: int) -> None:
        self._memory = mmap.mmap(memory_fd, 2 * RING_BYTES)
        self.fd, self._peer_fd = event_fds[side], event_fds[1 - side]
        self._outgoing, self._incoming = side * RING_BYTES, (1 - side) * RING_BYTES

    def send(self, packet: bytes) -> None:
        self._memory[self._outgoing : self._outgoing + len(packet)] = packet
        os.eventfd_write(self._peer_fd, len(packet))

    def receive(self) -> bytes:
        return self._memory[self._incoming : self._incoming + os.eventfd_read(self.fd)]


class Transports(ExitStack):
    """Both channels to one child process. It needs Linux."""

    def __init__(self) -> None:
        super().__init__()
        ours, theirs = (self.enter_context(end) for end in socket.socketpair())
        # A Python that was built for an old C library lacks `os.memfd_create`.
        memory_fd = os.open("/dev/shm", os.O_RDWR | os.O_TMPFILE, 0o600)
        _, *event_fds = ring_fds = memory_fd, os.eventfd(0), os.eventfd(0)
        for fd in ring_fds:
            self.callback(os.close, fd)
        os.ftruncate(memory_fd, 2 * RING_BYTES)
        fds = theirs.fileno(), *ring_fds
        command = [sys.executable, "-m", __name__, *map(str, fds)]
        child = subprocess.Popen(command, pass_fds=fds, stdin=subprocess.PIPE, cwd=ROOT)
        self.enter_context(child)  # Closing its input ends it.
        self.socket = SocketChannel(ours.fileno())
        self.ring = RingChannel(memory_fd, event_fds, 0)


async def round_trips_ns(channel: Channel, size_bytes: int, count: int) -> list[int]:
    """Send packets one after another, and return the time until each was answered."""
    loop = asyncio.get_running_loop()
    packet, done = bytes(size_bytes), loop.create_future()
    took_ns: list[int] = []

    def on_answer() -> None:
        nonlocal sent_ns
        channel.receive()
        took_ns.append(time.perf_counter_ns() - sent_ns)
        if len(took_ns) == count:
            done.set_result(None)
        else:
            sent_ns = time.perf_counter_ns()
            channel.send(packet)

    loop.add_reader(channel.fd, on_answer)
    try:
        sent_ns = time.perf_counter_ns()
        channel.send(packet)
        await done
    finally:
        loop.remove_reader(channel.fd)
    return took_ns


async def _answer(socket_fd: int, memory_fd: int, *event_fds: int) -> None:
    def on_packet(channel: Channel) -> None:
        channel.receive()
        channel.send(ANSWER)

    for channel in (SocketChannel(socket_fd), RingChannel(memory_fd, event_fds, 1)):
        asyncio.get_running_loop().add_reader(channel.fd, on_packet, channel)
    await asyncio.Event().wait()


if __name__ == "__main__":
    end_with_parent()
    with asyncio.Runner(loop_factory=new_loop) as runner:
        runner.run(_answer(*map(int, sys.argv[1:])))
