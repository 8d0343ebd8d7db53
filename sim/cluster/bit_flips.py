"""Flip bits in packets, as TCP's checksum can miss, and check that receivers detect it.

A node that reads a corrupt packet must close the connection at once and count the error. Forwarded
calls are checked later, by the application's loop, so their connection must be closed by the end of
the seed.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from fusee.io.net.admin_connection import AdminConnection
from fusee.io.net.peer_connection import PeerConnection
from fusee.wire.frame import HEADER_SIZE
from fusee.wire.hello import Purpose

if TYPE_CHECKING:
    import asyncio
    from collections import Counter
    from collections.abc import Callable
    from random import Random

    from sim.cluster.sockets import SimSocket

NOISE_MARKS: Final = (
    "fault:corrupt", "corrupt:header", "corrupt:hello", "corrupt:protocol", "corrupt:calls",
    "corrupt:question", "corrupt:answer", "corrupt:counted",
)  # fmt: skip
IN_HEADER: Final = 0.3
"""How often the bit is one of the header, which is next to nothing of a large packet."""


class CorruptPacket(bytes):
    """A packet with one flipped bit."""

    noise: BitFlipInjector
    place: int


class BitFlipInjector:
    """Corrupts packets of one network, and checks how their receivers react."""

    def __init__(
        self, random: Random, share: float, hit: Callable[[str], None], blame: Callable[[str], None]
    ) -> None:
        """`share` is of all packets, while the network is not sound."""
        self._share = share
        self._random = random
        self._hit, self._blame = hit, blame
        self._lines: list[SimSocket] = []

    def carry(self, data: bytes) -> bytes:
        """Return a packet as it arrives."""
        random = self._random
        if random.random() >= self._share:
            return data
        place = random.randrange(HEADER_SIZE if random.random() < IN_HEADER else len(data))
        changed = bytearray(data)
        changed[place] ^= 1 << random.randrange(8)
        flipped = CorruptPacket(changed)
        flipped.noise, flipped.place = self, place
        return flipped

    def deliver(self, end: SimSocket, data: CorruptPacket, loop: asyncio.AbstractEventLoop) -> None:
        """Let a process read a damaged packet, on its loop."""
        protocol, kind = end.protocol, _kind_of(end.protocol)
        self._hit("fault:corrupt")
        self._hit(f"corrupt:{kind}")
        if data.place < HEADER_SIZE:
            self._hit("corrupt:header")
        protocol.data_received(data)
        if kind == "calls":
            self._lines.append(end)
        elif kind != "answer" and not end.is_over:  # A command hangs up whatever it has read.
            self._blame(f"replica {end.slot} goes on behind damage in byte {data.place} ({kind})")
        elif isinstance(protocol, PeerConnection):
            refused: Counter[str] = protocol._owner.refused  # type: ignore[attr-defined]
            loop.call_soon(self._is_counted, end, refused, refused.total())

    def _is_counted(self, end: SimSocket, refused: Counter[str], before: int) -> None:
        """The process has heard by now that the connection is gone."""
        self._hit("corrupt:counted")
        if refused.total() == before:
            self._blame(f"replica {end.slot} hangs up on damage, and does not count it")

    def check_end(self) -> None:
        """No line for calls has outlived its damage."""
        for end in self._lines:
            if not end.is_over:
                self._blame(f"replica {end.slot} goes on behind damage in a call of {end.to}")


def _kind_of(protocol: object) -> str:
    """Return what somebody expects to read next."""
    if not isinstance(protocol, PeerConnection):
        return "question" if isinstance(protocol, AdminConnection) else "answer"
    peer = protocol.session.peer
    if peer is None:
        return "hello"
    return "calls" if peer.purpose is Purpose.CALLS else "protocol"
