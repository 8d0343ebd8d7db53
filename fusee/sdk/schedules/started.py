"""The set of times for which a schedule has started a run (SC-1).

It outlives the runs themselves, so it must stay small. Evenly spaced times take one span, however
many they are. Replays depend on this module, so its behaviour must not change (SC-3).
"""

from bisect import bisect_right
from math import gcd
from operator import itemgetter

lazy from fusee.sdk.schedules.state import Span

SPANS_MAX = 1_000


def contains(spans: list[Span], at_s: int) -> bool:
    """Return whether a time is in the set."""
    return any(
        first <= at_s <= last and (at_s - first) % (step or 1) == 0 for first, last, step in spans
    )


def doubtful(spans: list[Span], times_s: list[int]) -> list[int]:
    """Return the times that may be in the set only because `add` has merged its oldest spans."""
    if len(spans) < SPANS_MAX:
        return []
    (first, last, _), oldest, exact = spans[0], spans[:1], spans[1:]
    inside = [at_s for at_s in times_s if first < at_s < last and contains(oldest, at_s)]
    return [at_s for at_s in inside if not contains(exact, at_s)]


def add(spans: list[Span], at_s: int) -> None:
    """Add a time to the set, whose spans are sorted by their first times.

    Above `SPANS_MAX`, the two oldest spans become one that also covers some times between theirs. A
    backfill may then refuse an old time that never ran, but no time is ever forgotten.
    """
    index = bisect_right(spans, at_s, key=itemgetter(0))
    if index:
        first, last, step = spans[index - 1]
        if step in (0, at_s - last):
            spans[index - 1] = first, at_s, at_s - last
            return
    spans.insert(index, (at_s, at_s, 0))
    if len(spans) > SPANS_MAX:
        (first, last, step), (other_first, other_last, other_step) = spans[:2]
        spans[:2] = [(first, max(last, other_last), gcd(step, other_step, other_first - first))]
