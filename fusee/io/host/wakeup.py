"""Wake an event loop from another thread, with one wakeup for any number of events.

Both sides must keep this order:

    publisher   publish, then set the flag; call into the loop only if it was clear
    receiver    clear the flag, then read

A publisher that finds the flag set knows that the receiver has yet to read. If the receiver cleared
the flag after reading, it would miss anything published in between.
"""

import asyncio
import os
import sys
from collections.abc import Callable
from contextlib import suppress
from contextvars import Context
from typing import Any

from fusee.io.host import fork

Wake = Callable[[Callable[[], None]], Any]
"""Calls a function soon on the owner's thread; `wake_loop(loop)` in production."""
_ONE = (1).to_bytes(8, sys.byteorder)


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

    def close(self) -> None:
        """Release the wakeup's resources. Call on the owner's thread, once no other one rings."""


class _EventfdWakeup(Wakeup):
    """A wakeup through a descriptor that one of asyncio's own loops watches.

    After a callback from `call_soon_threadsafe`, such a loop reads its self-pipe until that fails.
    Each read gives up the GIL and takes it back, just when the thread that the callback has woken
    needs it. This wakeup reads once, and before the callback.
    """

    __slots__ = ("_fd", "_generation", "_loop")

    def __init__(self, loop: asyncio.AbstractEventLoop, receive: Callable[[], None]) -> None:
        super().__init__(self._write, receive)
        self._loop = loop
        self._generation = fork.generation
        self._fd = os.eventfd(0, os.EFD_NONBLOCK | os.EFD_CLOEXEC)
        Context().run(loop.add_reader, self._fd, self._read)  # Not in the caller's context.

    def _write(self, _: Callable[[], None]) -> None:
        os.write(self._fd, _ONE)

    def _read(self) -> None:
        os.read(self._fd, len(_ONE))
        self._answer()

    def close(self) -> None:
        """Close the descriptor. Later rings do nothing."""
        # A forked child shares the selector, and would remove the parent's reader.
        if self._fd >= 0 and self._generation == fork.generation:
            self._loop.remove_reader(self._fd)
            os.close(self._fd)
            self._fd, self._is_set = -1, True


def direct_wakeup(wake: Wake, receive: Callable[[], None]) -> Wakeup:
    """Return the fastest wakeup for the running loop, which `wake` wakes. It must be closed."""
    loop = asyncio.get_running_loop()
    if hasattr(os, "eventfd") and isinstance(loop, asyncio.SelectorEventLoop):
        with suppress(OSError):
            return _EventfdWakeup(loop, receive)
    return Wakeup(wake, receive)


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
