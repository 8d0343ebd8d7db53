"""Repeat an unanswered request less and less often (PG-2).

A peer that does not answer may only be slow. At a fixed interval, the requests would then arrive
faster than it serves them, and it would never catch up.
"""

from typing import Final

import msgspec

WAIT_DIVISOR: Final = 4
"""An interval is this fraction of the wait so far, so back-off adds at most a quarter to a wait."""
TIMEOUT_DIVISOR: Final = 4
"""The longest interval is this fraction of the silence timeout."""


class Repetition(msgspec.Struct):
    """When one kind of request may be sent again."""

    due_ns: int = 0
    since_ns: int | None = None
    """When the first request since the last progress was sent."""

    def take(self, now_ns: int, first_ns: int, silence_ns: int) -> bool:
        """Return whether a request is due. If so, start the next interval, `first_ns` or longer."""
        if now_ns < self.due_ns:
            return False
        longest_ns = silence_ns // TIMEOUT_DIVISOR
        if self.since_ns is None or now_ns > self.due_ns + longest_ns:
            self.since_ns = now_ns  # Nothing was wanted for a while, so this request is a new one.
        grown_ns = min((now_ns - self.since_ns) // WAIT_DIVISOR, longest_ns)
        self.due_ns = now_ns + max(first_ns, grown_ns)
        return True

    def restart(self) -> None:
        """Allow the next request at once, because there was progress."""
        self.due_ns, self.since_ns = 0, None
