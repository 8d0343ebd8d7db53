"""Wake an event loop from another thread, with one wakeup for any number of events.

Both sides must keep this order:

    publisher   publish, then set the flag; call into the loop only if it was clear
    receiver    clear the flag, then read

A publisher that finds the flag set knows that the receiver has yet to read. If the receiver cleared
the flag after reading, it would miss anything published in between.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    import asyncio

Wake = Callable[[Callable[[], None]], Any]
"""Calls a function soon on the owner's thread; `wake_loop(loop)` in production."""


class Wakeup:
    """A coalescing wakeup. Any thread calls `ring`, and `receive` runs on the owner's thread."""

    __slots__ = ("_is_set", "_receive", "_wake")

    def __init__(self, wake: Wake, receive: Callable[[], None]) -> None:
        self._wake = wake
        self._receive = receive
        self._is_set = False

    def ring(self) -> None:
        """Schedule `receive`, unless it is scheduled already. Call this after publishing."""
        # Two publishers may both find it clear: then the receiver runs twice, which is harmless.
        if not self._is_set:
            self._is_set = True
            self._wake(self._answer)

    def _answer(self) -> None:
        self._is_set = False
        self._receive()


def wake_loop(loop: asyncio.AbstractEventLoop) -> Wake:
    """Return a function that schedules a callback on `loop` from any thread.

    If the loop is closed, the callback is dropped, because there is no reader left.
    """

    def wake(function: Callable[[], None]) -> None:
        try:
            loop.call_soon_threadsafe(function)
        except RuntimeError:
            if not loop.is_closed():
                raise

    return wake
