"""Decide whether a write runs inline on the event loop or in the writer thread.

A short write is cheapest inline, because a handoff costs two GIL switches. A long inline write
would stall every other run. bench/submit_switch.py measures both next to CPU-bound code.
"""

from typing import Literal

FLUSH_NS_INLINE_MAX = 300_000
"""A disk whose calibrated flush is slower than this uses the thread."""
FAST_WRITES_PROVE = 64
"""This many consecutive threaded writes within `FLUSH_NS_INLINE_MAX` overrule a slow calibration,
because a slow disk is never that consistently fast."""
WRITE_NS_INLINE_MAX = 2_000_000
"""One inline write longer than this sends the next ones to the thread."""
THREAD_NS = 1_000_000_000
"""How long they stay there at most. Then an inline write tests whether the disk has recovered."""
WRITE_NS_RECOVERED_MAX = 500_000
"""A threaded write this fast, including GIL waits, ends that period at once.

Single slow writes are common on shared machines, and a full second of threaded writes after each
would cost more than the outliers do: 230 us per step instead of 97 us, measured with one write in a
thousand above 2 ms.
"""


class SubmitMode:
    """Chooses inline or threaded for each write, from the calibration and recent write times."""

    __slots__ = ("_fast_in_a_row", "_is_always_thread", "_thread_until_ns", "forced")

    def __init__(self, flush_ns: int) -> None:
        self.forced: Literal["inline", "thread"] | None = None
        """Overrides the choice. A primary forces the thread, to read acks during its flush."""
        self._is_always_thread = flush_ns > FLUSH_NS_INLINE_MAX
        self._fast_in_a_row = 0
        # None rather than 0: a monotonic clock may start anywhere.
        self._thread_until_ns: int | None = None

    def uses_thread(self, now_ns: int) -> bool:
        """Return whether a write that starts now should run in the thread."""
        if self.forced is not None:
            return self.forced == "thread"
        if self._is_always_thread:
            return True
        if self._thread_until_ns is None:
            return False
        if now_ns < self._thread_until_ns:
            return True
        self._thread_until_ns = None
        return False

    def on_thread_write(self, took_ns: int) -> None:
        """Record the duration of a threaded write."""
        if took_ns <= WRITE_NS_RECOVERED_MAX:
            self._thread_until_ns = None
        if took_ns > FLUSH_NS_INLINE_MAX:
            self._fast_in_a_row = 0
            return
        self._fast_in_a_row += 1
        if self._fast_in_a_row >= FAST_WRITES_PROVE:
            self._is_always_thread = False

    def on_slow_inline_write(self, now_ns: int) -> None:
        """Record that an inline write just took longer than `WRITE_NS_INLINE_MAX`."""
        self._thread_until_ns = now_ns + THREAD_NS
