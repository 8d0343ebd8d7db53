"""Compute which times of a schedule are due, and when it must look again.

The answers depend on the time zone database and on cronsim. The workflow records each one, so a
replay never calls this module, and a later release may change it (SC-2).
"""

import heapq
from collections import deque
from collections.abc import Iterator
from itertools import chain, groupby, islice, takewhile

import msgspec

from fusee.base.checksum import hash128
from fusee.base.durations import LATEST_US
from fusee.base.limits import (
    LATE_STARTS_MAX,
    SCHEDULE_RULES_MAX,
    SCHEDULE_TIMES_MAX,
    SKIPPED_TIMES_MAX,
)
from fusee.sdk.schedules.calendar import US_PER_S, check_rule, covers, times_of
from fusee.sdk.schedules.state import CronRule, Timing
lazy from fusee.sdk.schedules import cron

_DAY_S = 86_400
_CATCHUP_US_MIN = 10 * US_PER_S
_NEVER_S = 10 * 365 * _DAY_S
"""A schedule whose times are all skipped for this long is taken to fire never."""


class Plan(msgspec.Struct, frozen=True):
    """What a schedule must do now. It is stored in journals."""

    due_s: list[int]
    dropped: int
    """How many late times are not in `due_s`. After a long outage this is a lower bound."""
    cursor_s: int
    next_s: int | None
    wake_us: int | None


def check_timing(timing: Timing) -> None:
    """Raise `ValueError` unless this machine can compute the times."""
    rules = timing.rules + timing.skip
    if len(rules) > SCHEDULE_RULES_MAX:
        raise ValueError(f"a schedule has at most {SCHEDULE_RULES_MAX} calendars, including skip")
    for rule in rules:
        check_rule(rule)
    if timing.catchup_us < _CATCHUP_US_MIN:
        raise ValueError("catchup must be at least 10 s, because every timer is a little late")
    starts_s, ends_s = timing.starts_s, timing.ends_s
    if starts_s is not None and ends_s is not None and ends_s < starts_s:
        raise ValueError("the schedule ends before it starts")


def never_fires(timing: Timing, now_s: int) -> bool:
    """Return whether a schedule has calendars, but no time after `now_s`."""
    found, examined_s = _next_time(timing, now_s)
    is_over = examined_s is None or examined_s > max(now_s, timing.starts_s or 0) + _NEVER_S
    return bool(timing.rules) and found is None and is_over


def _candidates(timing: Timing, after_s: int) -> Iterator[int]:
    """Yield the distinct times of all rules after `after_s`, including those to be skipped."""
    if timing.starts_s is not None:
        after_s = max(after_s, timing.starts_s - 1)
    merged = heapq.merge(*(times_of(rule, after_s) for rule in timing.rules))
    ends_s = timing.ends_s
    distinct = (at_s for at_s, _ in groupby(merged))
    return distinct if ends_s is None else takewhile(lambda at_s: at_s <= ends_s, distinct)


def _is_skipped(timing: Timing, at_s: int) -> bool:
    return any(covers(rule, at_s) for rule in timing.skip)


def _next_time(timing: Timing, after_s: int) -> tuple[int | None, int | None]:
    """Return the next time, and the last one that was examined. Both are None if there is none.

    Only the first is None if the search has given up, because too many times were skipped.
    """
    for count, at_s in enumerate(_candidates(timing, after_s), 1):
        if not _is_skipped(timing, at_s):
            return at_s, at_s
        if count == SKIPPED_TIMES_MAX:
            return None, at_s
    return None, None


def upcoming(timing: Timing, after_s: int, count: int) -> list[int]:
    """Return the next times. There may be fewer if a very large number of times is skipped."""
    examined = islice(_candidates(timing, after_s), count + SKIPPED_TIMES_MAX)
    return list(islice((at_s for at_s in examined if not _is_skipped(timing, at_s)), count))


def times_between(timing: Timing, first_s: int, last_s: int) -> list[int]:
    """Return the times of a backfill. Raises `ValueError` if there are too many."""
    found: list[int] = []
    within = takewhile(lambda at_s: at_s <= last_s, _candidates(timing, first_s - 1))
    for count, at_s in enumerate(within):
        if not _is_skipped(timing, at_s):
            found.append(at_s)
        if len(found) > SCHEDULE_TIMES_MAX or count - len(found) >= SKIPPED_TIMES_MAX:
            raise ValueError(
                f"a backfill covers at most {SCHEDULE_TIMES_MAX:,} times; use a shorter period"
            )
    return found


def zone_at(timing: Timing, at_s: int) -> tuple[str, int]:
    """Return the time zone of one time of a schedule, and its offset from UTC in seconds.

    The zone is that of the first cron expression that has this time, or else of the first one.
    """
    rules = [rule for rule in timing.rules if isinstance(rule, CronRule)]
    if all(rule.tz == "UTC" for rule in rules):
        return "UTC", 0
    for rule in rules:
        if next(times_of(rule, at_s - 1), None) == at_s:
            return rule.tz, cron.offset_of(rule, at_s)
    return rules[0].tz, cron.offset_at(rules[0].tz, at_s)


def make_plan(
    name: str, timing: Timing, after_s: int, now_us: int, carried_s: int | None = None
) -> Plan:
    """Return the times after `after_s` that are due, oldest first, and the next wake-up (SC-4).

    `carried_s` is a time of an earlier calendar that has not fired yet (SC-11).
    """
    passed, count = _passed_times(timing, after_s, now_us // US_PER_S)
    if carried_s is not None:
        passed, count = [carried_s, *passed], count + 1
    cursor_s = max(after_s, now_us // US_PER_S)
    next_s, examined_s = _next_time(timing, cursor_s)
    following = chain(passed[1:], [next_s])
    delayed = [(s, _due_us(name, timing, s, after)) for s, after in zip(passed, following)]  # noqa: B905
    wake_us: int | None
    if delayed and delayed[-1][1] > now_us:  # The time has passed, but its jitter has not.
        next_s, wake_us = delayed.pop()
        cursor_s, count = max(after_s, next_s - 1), count - 1
    elif next_s is not None:
        wake_us = _wake_us(name, timing, next_s, now_us)
    else:
        wake_us = None if examined_s is None else examined_s * US_PER_S
    due_s = [at_s for at_s, due_us in delayed if now_us - due_us <= timing.catchup_us]
    due_s = due_s[-LATE_STARTS_MAX:]
    return Plan(due_s, count - len(due_s), cursor_s, next_s, wake_us)


def _passed_times(timing: Timing, after_s: int, now_s: int) -> tuple[list[int], int]:
    """Return the newest times up to `now_s`, and a lower bound of the number of all of them."""

    def since(from_s: int) -> Iterator[int]:
        return takewhile(lambda at_s: at_s <= now_s, _candidates(timing, from_s))

    wanted = LATE_STARTS_MAX + 1
    oldest = list(islice(since(after_s), SKIPPED_TIMES_MAX + 1))
    found = [at_s for at_s in oldest if not _is_skipped(timing, at_s)]
    if len(oldest) <= SKIPPED_TIMES_MAX:
        return found[-wanted:], len(found)
    # A long outage has too many times to visit, so search backwards in windows that double.
    newest: deque[int] = deque()
    end_s, window_s, examined = now_s, wanted, 0
    while len(newest) < wanted and end_s > oldest[-1] and examined < 100 * SKIPPED_TIMES_MAX:
        begin_s = max(oldest[-1], end_s - window_s)
        window = list(takewhile(end_s.__ge__, _candidates(timing, begin_s)))
        newest.extendleft(at_s for at_s in reversed(window) if not _is_skipped(timing, at_s))
        end_s, window_s, examined = begin_s, 2 * window_s, examined + len(window)
    found += newest
    return found[-wanted:], len(found)


def _due_us(name: str, timing: Timing, at_s: int, following_s: int | None) -> int:
    """Return when a time fires. Jitter never delays it beyond the following time."""
    limit_us = timing.jitter_us
    if following_s is not None:
        limit_us = min(limit_us, (following_s - at_s) * US_PER_S)
    if not limit_us:
        return at_s * US_PER_S
    drawn = int.from_bytes(hash128(f"{name}@{at_s}".encode())[:8], "big")
    return min(at_s * US_PER_S + drawn % limit_us, LATEST_US)


def _wake_us(name: str, timing: Timing, next_s: int, now_us: int) -> int:
    has_zone = any(isinstance(rule, CronRule) and rule.tz != "UTC" for rule in timing.rules)
    if has_zone and next_s - now_us // US_PER_S > 2 * _DAY_S:
        return (next_s - _DAY_S) * US_PER_S  # The rules of the zone may have changed by then.
    following_s = _next_time(timing, next_s)[0] if timing.jitter_us else None
    return _due_us(name, timing, next_s, following_s)
