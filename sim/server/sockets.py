"""The network between workers and servers. Its faults are independent of those between servers.

A *local* worker shares a host with the servers, as over a Unix socket. Its connections are never
cut or reset, and each side learns at once when the other's process ends.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from sim.cluster.sockets import Network, SimSocket

if TYPE_CHECKING:
    from collections.abc import Callable
    from random import Random

    from fusee.testing.world.scheduler import Scheduler
    from sim.cluster.loops import ThreadLoop

KERNEL_BYTES: Final = 64 * 1024


class WorkerNetwork(Network):
    """A network that shows all written bytes to `on_write`."""

    def __init__(
        self,
        scheduler: Scheduler,
        random: Random,
        mean_us: int,
        stall: float,
        on_write: Callable[[StreamSocket, bytes], None],
    ) -> None:
        super().__init__(scheduler, random, mean_us, stall)
        self.on_write = on_write
        self.local_slots: set[int] = set()
        self.late_hellos: dict[int, int] = {}
        """By slot, for how long the first bytes of a machine's next connection are delayed."""

    def make_socket(self, slot: int, to: int, loop: ThreadLoop) -> StreamSocket:
        """Return one side of a new connection."""
        return StreamSocket(self, slot, to, loop)

    def reset(self, slot: int) -> None:
        """Break the connections of a remote worker. The two sides learn of it independently."""
        for end in [end for end in self.ends if end.slot == slot]:
            for side in (end, end.other):
                self.after(self._random.choice([0, 1_000, 100_000, 1_500_000]), side.lose)
                side.is_broken = True  # type: ignore[attr-defined]

    def die(self, slot: int, *, is_heard: bool) -> None:
        """End the connections of a process. A local peer always learns of it."""
        for end in [end for end in self.ends if end.slot == slot]:
            if not self.local_slots.isdisjoint((end.slot, end.to)):
                end.vanish(is_heard=True)
        super().die(slot, is_heard=is_heard)


class StreamSocket(SimSocket):
    """A socket that delivers everything that was sent before the end of the stream.

    A paused process therefore still reads the last messages of a peer that has closed.
    """

    _network: WorkerNetwork
    other: StreamSocket

    def __init__(self, network: WorkerNetwork, slot: int, to: int, loop: ThreadLoop) -> None:
        super().__init__(network, slot, to, loop)
        self.is_broken = False
        """Whether the connection was reset, so that nothing arrives any more."""
        self._has_vanished = False
        self._has_sent = self._has_sent_end = False
        self._is_reading = False

    def begin(self, make: Callable[[], Any]) -> None:
        """Create the protocol, and give it what has arrived. A server may refuse before a hello."""
        self.resume_reading()
        super().begin(make)

    # ------------------------------------------------------------ asyncio

    def set_write_buffer_limits(self, high: int, low: int) -> None:
        """Keep the simulator's limits, which are lower."""

    def get_write_buffer_size(self) -> int:
        """Return how many bytes wait for room in the kernel's buffer."""
        return max(0, self._waiting_bytes - KERNEL_BYTES)

    def can_write_eof(self) -> bool:
        """Return True."""
        return True

    def write_eof(self) -> None:
        """End the stream, and go on reading."""
        if not self._has_sent_end:
            self._has_sent_end = True
            self._send(b"")

    def write(self, data: bytes) -> None:
        """Send bytes."""
        if not (self.is_over or self._has_sent_end):
            self._network.on_write(self, data)
            super().write(data)

    def abort(self) -> None:
        """Close at once. The kernel still sends what it has taken."""
        if self._is_full:
            self._sent.clear()
        self.close()

    # ------------------------------------------------------------ delivery

    def _delay_us(self) -> int:
        late_us = 0 if self._has_sent else self._network.late_hellos.pop(self.slot, 0)
        self._has_sent = True
        return late_us + super()._delay_us()

    def _arrive(self, data: bytes) -> None:
        other = self.other
        if self.is_broken:
            return
        if data:
            super()._arrive(data)
        elif other._is_reading:
            other._loop.call_soon(other._receive, data)
        else:
            other._unread.append(data)

    def _receive(self, data: bytes) -> None:
        if data:
            super()._receive(data)
        elif not (self.is_over or self.protocol.eof_received()):
            self.close()

    @property
    def is_lost_to_sight(self) -> bool:
        """Whether the machine went down with the process, and nothing answers for it yet."""
        return self._has_vanished and super().is_lost_to_sight

    def vanish(self, *, is_heard: bool) -> None:
        """The process has ended."""
        self._has_vanished = not is_heard
        super().vanish(is_heard=is_heard)
