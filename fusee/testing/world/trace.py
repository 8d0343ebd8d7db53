"""The trace of a seed: a rolling hash of all events, and the most recent events themselves.

Two executions of a seed are compared by the hash, so every event goes into it. Only the most recent
events are kept, and they are formatted on demand.
"""

from collections import deque
from typing import Final
from zlib import crc32

from fusee.base.durations import instant

EVENTS_KEPT: Final = 400


def moment(t_us: int) -> str:
    """Format a virtual time as a UTC date and time."""
    return f"{instant(t_us):%Y-%m-%d %H:%M:%S.%f}"


class Trace:
    """The events of one seed, in order. They hold only virtual times, numbers and short strings."""

    __slots__ = ("_kept", "count", "hash")

    def __init__(self, events_kept: int = EVENTS_KEPT) -> None:
        self._kept: deque[tuple[int, str, tuple[int | str, ...]]] = deque(maxlen=events_kept)
        self.count = 0
        self.hash = 0

    def add(self, t_us: int, code: str, *values: int | str) -> None:
        """Note an event at a virtual time."""
        event = (t_us, code, values)
        self._kept.append(event)
        self.count += 1
        self.hash = crc32(repr(event).encode(), self.hash)

    def told(self, events_max: int, leave_out: frozenset[str]) -> list[str]:
        """Format the last events with their dates, oldest first, skipping those in `leave_out`."""
        kept = [event for event in self._kept if event[1] not in leave_out][-events_max:]
        return [
            f"{moment(t_us)}  {code:<11} {' '.join(map(str, values))}".rstrip()
            for t_us, code, values in kept
        ]

    def lines(self) -> tuple[str, ...]:
        """Return the last events as text, the oldest first."""
        return tuple(
            f"{t_us / 1e6:12.6f}  {code:<20} {' '.join(map(str, values))}".rstrip()
            for t_us, code, values in self._kept
        )
