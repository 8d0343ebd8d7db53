"""The slots of a step worker, for which the attempts of short steps may wait (RP-22)."""

import asyncio
from collections import deque

PREFETCH_MAX, PREFETCH_TOTAL_MAX = 32, 128
"""The most attempts that wait for one slot, and for all."""
PREFETCH_NS = 10_000_000
"""Those of one slot are expected to take at most this long together."""
SAMPLES = 8
"""A step's mean follows about this many calls. It is not short before it has had as many."""


class Slots:
    """Hands out the slots in order, and knows how long the steps take."""

    def __init__(self, count: int) -> None:
        self._count = self._idle = count
        self._means: dict[str, tuple[int, int]] = {}
        """By step, the number of its calls and their mean time."""
        self.waiting: deque[asyncio.Future[bool]] = deque()
        self._is_stalled = False
        """Whether attempts were sent back, and no function has ended since."""
        self._has_moved = True

    def mean_ns(self, step: str) -> int:
        """Return the mean time of a step's recent calls, or a long one if it is not known."""
        count, mean_ns = self._means.get(step, (0, 0))
        return mean_ns if count >= SAMPLES else 2 * PREFETCH_NS

    def expect(self, step: str, mean_ns: int) -> None:
        """Assume that a step takes at most so long, until its calls show otherwise."""
        self._means[step] = SAMPLES, min(mean_ns, self.mean_ns(step))

    def depth(self, step: str) -> int:
        """Return how many attempts of a step may wait."""
        each = min(PREFETCH_MAX, PREFETCH_NS // (self.mean_ns(step) + 1))
        return 0 if self._is_stalled else min(each * self._count, PREFETCH_TOTAL_MAX)

    def take(self, *, is_first: bool = False) -> asyncio.Future[bool] | None:
        """Take a slot, or return a future that says whether the attempt has got one."""
        if self._idle:
            self._idle -= 1
            return None
        turn = asyncio.Future[bool]()
        (self.waiting.appendleft if is_first else self.waiting.append)(turn)
        return turn

    def release(self, step: str = "", took_ns: int = 0) -> None:
        """Pass a slot on. `took_ns` is 0 if the time of the function is not known."""
        self._has_moved, self._is_stalled = True, False
        if took_ns:
            count, mean_ns = self._means.get(step, (0, 0))
            count = min(count + 1, SAMPLES)
            self._means[step] = count, mean_ns + (took_ns - mean_ns) // count
        if took_ns > PREFETCH_NS and not self.depth(step):
            self.send_back(keeps_first=True)  # Those that wait may be as slow.
        while self.waiting:
            if not (turn := self.waiting.popleft()).done():
                turn.set_result(True)
                return
        self._idle += 1

    def check(self) -> None:
        """Send the waiting attempts back if no function has ended since the last check."""
        if self.waiting and not self._has_moved:
            self._is_stalled = True
            self.send_back()
        self._has_moved = not self.waiting

    def send_back(self, *, keeps_first: bool = False) -> None:
        """End the waits without a slot."""
        while len(self.waiting) > keeps_first:
            if not (turn := self.waiting.pop()).done():
                turn.set_result(False)
