"""The transport for forwarded calls between the engines of `engine_group`."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable

    from sim.harness.engine_group import Group


class InMemoryRpc:
    """Implements `CallTransport` for one member. Messages arrive in a later callback."""

    def __init__(self, group: Group, slot: int) -> None:
        self.sent = 0
        self.refused: list[tuple[int, str]] = []
        self.on_sent: Callable[[], None] = lambda: None
        self._group = group
        self._slot = slot

    def listen(
        self, on_heard: Callable[[int, bytes], None], on_disconnected: Callable[[int], None]
    ) -> None:
        self.on_heard, self.on_disconnected = on_heard, on_disconnected

    def send(self, slot: int, data: bytes) -> bool:
        if not self._group.is_linked(self._slot, slot):
            return False
        self.sent += 1
        asyncio.get_running_loop().call_soon(self._arrive, slot, data)
        self.on_sent()
        return True

    def _arrive(self, slot: int, data: bytes) -> None:
        if self._group.is_linked(self._slot, slot):
            self._group.replicas[slot].line.on_heard(self._slot, data)

    def hang_up(self, slot: int, reason: str) -> None:
        self.refused.append((slot, reason))
        self._group.cut(self._slot, slot)
