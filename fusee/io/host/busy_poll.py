"""Keep an event loop awake while another process is about to send its next step (SV-15).

A process that sleeps between the steps of a chain must be woken for each one, and then runs with
cold caches. That costs about a sixth of the step's time. Polling avoids it, but uses a core, so a
server or a host polls only for a peer that has just answered several times quickly and briefly.
"""

from collections.abc import Callable
from contextvars import Context
lazy import asyncio

from fusee.base.limits import KIB

POLL_S = 0.0005
"""The longest time for which the loop polls after a write."""
QUICK_REPLIES_MIN = 4
REPLY_BYTES_MAX = KIB
"""A peer with more to send is busy with many runs, and does not wait for one commit."""


class BusyPoller:
    """Watches the writes and reads of one connection, and polls between them if that pays."""

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        now_s: Callable[[], float],
        is_readable: Callable[[], object] = lambda: False,
        read: Callable[[], None] | None = None,
    ) -> None:
        """With `read`, the poller asks `is_readable` itself, and blocks the loop meanwhile.

        That is faster than a pass through the loop, and suits a process with only one peer.
        """
        self._is_readable, self._read = is_readable, read
        self._loop = loop
        self._now_s = now_s
        self._context = Context()
        self._quick_replies = 0
        self._reply_by_s = 0.0
        """Until when a reply to the last write counts as quick; 0 once a reply has arrived."""
        self._is_polling = False

    def on_write(self) -> None:
        """A message has left."""
        self._reply_by_s = self._now_s() + POLL_S
        if self._quick_replies >= QUICK_REPLIES_MIN and not self._is_polling:
            self._is_polling = True
            # The callback must not inherit the variables of the step whose message has left.
            self._loop.call_soon(self._poll, context=self._context)

    def on_read(self, size_bytes: int) -> None:
        """Bytes have arrived."""
        is_quick = size_bytes <= REPLY_BYTES_MAX and self._now_s() < self._reply_by_s
        self._quick_replies = self._quick_replies + 1 if is_quick else 0
        self._reply_by_s = 0.0

    def _poll(self) -> None:
        """A loop with a ready callback checks its sockets without sleeping."""
        is_chain = self._quick_replies >= QUICK_REPLIES_MIN
        self._is_polling = is_chain and self._now_s() < self._reply_by_s
        if not self._is_polling:
            return
        if self._read is None:
            self._loop.call_soon(self._poll)
            return
        self._is_polling = False
        while self._now_s() < self._reply_by_s:
            if self._is_readable():
                self._read()
                return
