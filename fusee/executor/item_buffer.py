"""The items that one call of a step function has written, until they are committed.

Any thread may add items, and one consumer takes them. A writer waits while the buffer is full, so
it runs at most `WINDOW_BYTES` and one item ahead of the log (SW-1).
"""

import asyncio
import threading
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from fusee.base.limits import KIB
from fusee.engine.streams.writes import ITEM_OVERHEAD_BYTES, Item, batch_length

WINDOW_BYTES = 64 * KIB


class ItemBuffer:
    """A bounded queue of items. `on_first` is called in the writer's thread when it gets one."""

    def __init__(self, on_first: Callable[[], object]) -> None:
        self._on_first = on_first
        self._lock = threading.Lock()
        self._items: list[Item] = []
        self._waiters: list[Callable[[], object]] = []
        self.size_bytes = 0
        """The size of the items that were added and not released."""
        self.is_closed = False

    def add(self, name: str, payload: bytes) -> bool:
        """Add an item. Return False, and add nothing, if the buffer is closed."""
        with self._lock:
            if self.is_closed:
                return False
            is_first = not self._items
            self._items.append((name, payload))
            self.size_bytes += len(name) + len(payload) + ITEM_OVERHEAD_BYTES
        if is_first:
            self._on_first()
        return True

    def take(self) -> tuple[list[Item], int]:
        """Remove the oldest items that fit into one batch, and return them with their size."""
        with self._lock:
            length, size_bytes = batch_length(self._items)
            batch = self._items[:length]
            del self._items[:length]
        return batch, size_bytes

    def release(self, size_bytes: int) -> None:
        """Make room, because taken items are committed."""
        with self._lock:
            self.size_bytes -= size_bytes
        if self._waiters and not self.is_full:
            self._wake()

    def close(self) -> None:
        """Refuse further items, and end all waits. The items so far can still be taken."""
        with self._lock:
            self.is_closed = True
        self._wake()

    def discard(self) -> None:
        """Close the buffer, and drop its items."""
        self.close()
        self._items.clear()

    @property
    def is_full(self) -> bool:
        """Whether a writer must wait."""
        return self.size_bytes >= WINDOW_BYTES and not self.is_closed

    async def wait(self, below_bytes: int = WINDOW_BYTES) -> None:
        """Wait for a release if the buffer is open and has this much, on any event loop."""
        woken = asyncio.Event()
        if self._enlist(
            partial(asyncio.get_running_loop().call_soon_threadsafe, woken.set), below_bytes
        ):
            await woken.wait()

    def wait_sync(self, below_bytes: int = WINDOW_BYTES) -> None:
        """Like `wait`, but block."""
        woken = threading.Event()
        if self._enlist(woken.set, below_bytes):
            woken.wait()

    def _enlist(self, wake: Callable[[], object], below_bytes: int) -> bool:
        with self._lock:
            if is_full := self.size_bytes >= below_bytes and not self.is_closed:
                self._waiters.append(wake)
        return is_full

    def _wake(self) -> None:
        with self._lock:
            waiters, self._waiters = self._waiters, []
        for wake in waiters:
            with suppress(RuntimeError):  # The waiter's loop has been closed.
                wake()
