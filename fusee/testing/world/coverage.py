"""Coverage marks: counts of the named situations that a seed has reached.

A rule that is never reached is never tested, however many seeds pass. So the important branches
have names, and a campaign fails if it misses one of them.
"""

from collections import Counter
from collections.abc import Iterable, Mapping


class Marks:
    """A counter of names like "scan:case-2" or "fault:bit-rot"."""

    __slots__ = ("counts",)

    def __init__(self, counts: Mapping[str, int] | None = None) -> None:
        self.counts: Counter[str] = Counter(counts or {})

    def hit(self, name: str, times: int = 1) -> None:
        """Note that `name` was reached."""
        self.counts[name] += times

    def merge(self, other: Marks) -> None:
        """Add the counts of another seed."""
        self.counts.update(other.counts)

    def names(self) -> tuple[str, ...]:
        """Return the names that were reached, sorted."""
        return tuple(sorted(self.counts))

    def missing(self, wanted: Iterable[str]) -> tuple[str, ...]:
        """Return those of `wanted` that were never reached, sorted."""
        return tuple(sorted(name for name in set(wanted) if name not in self.counts))
