"""`Cron`, `Every` and `At`: the calendars that say when a schedule fires.

Their stored forms are in `state`. All times are whole seconds since 1970.
"""

from bisect import bisect_right
from collections.abc import Iterable, Iterator
from datetime import datetime
from itertools import count, takewhile
from typing import Literal, get_args

from msgspec.structs import replace

from fusee.base.durations import LATEST_US, duration_text, instant, instant_us, to_us
from fusee.base.language import worded
from fusee.base.limits import CRON_CHARS_MAX, SCHEDULE_TIMES_MAX
from fusee.sdk.schedules.state import AtRule, CronRule, EveryRule, Rule
lazy from fusee.sdk.retry import Duration
lazy from fusee.sdk.schedules import cron

Gap = Literal["shift", "skip"]
Fold = Literal["first", "last", "both"]
US_PER_S = 1_000_000
_LATEST_S = LATEST_US // US_PER_S


class Calendar:
    """The base class of `Cron`, `Every` and `At`."""

    __slots__ = ("_rule",)

    _rule: Rule

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Calendar) and self._rule == other._rule

    def __hash__(self) -> int:
        return hash(self._rule)

    def __repr__(self) -> str:
        return f"<{text_of(self._rule)}>"


class Cron(Calendar):
    """The times of a cron expression in a time zone: `Cron("30 2 * * *", "Europe/Berlin")`.

    When the clock changes, each time fires once: the defaults are `gap="shift"` and `fold="first"`.
    An expression for all 24 hours, such as `*/15 * * * *`, keeps its pace instead: its defaults are
    `gap="skip"` and `fold="both"`.

    Args:
        expression: Five fields (minute, hour, day of month, month, day of week), six with the
            second first, or a name such as `@daily`. It may begin with its time zone, as in
            `CRON_TZ=Europe/Berlin 30 2 * * *`.
        tz: The IANA name of the time zone. The default is that of the expression, or else UTC.
        gap: What happens to a time that does not exist because the clock moves forward. "shift"
            fires later by the length of the jump, and "skip" does not fire.
        fold: What happens to a time that occurs twice because the clock moves back. The schedule
            fires at the "first" occurrence, at the "last" or at "both".

    Raises:
        ValueError: The expression is invalid or ambiguous or never fires, or the zone is unknown
            or differs from that of the expression.
    """

    __slots__ = ()

    def __init__(
        self,
        expression: str,
        tz: str | None = None,
        *,
        gap: Gap | None = None,
        fold: Fold | None = None,
    ) -> None:
        for name, value in (("expression", expression), ("tz", "" if tz is None else tz)):
            if not isinstance(value, str):  # pyright: ignore[reportUnnecessaryIsInstance]
                raise TypeError(f"{name}={value!r}: pass a str")
        own_tz, fields = cron.split_zone(expression)
        if own_tz is not None and tz not in (None, own_tz):
            raise ValueError(
                f"cron expression {expression!r} has its own time zone, but tz={tz!r}; give only"
                " one of them"
            )
        rule = CronRule(
            cron.unwrap_ranges(fields),
            next(zone for zone in (own_tz, tz, "UTC") if zone is not None),
            "shift" if gap is None else gap,
            "first" if fold is None else fold,
        )
        check_rule(rule)
        if cron.parse(rule.expression).has_every_hour:
            given = {"gap": gap == "shift", "fold": fold == "first"}
            rule = replace(rule, explicit=tuple(name for name in given if given[name]))
        self._rule = rule


class Every(Calendar):
    """The multiples of a period, counted from 1970-01-01T00:00Z: `Every("15m")`.

    The times do not depend on when the schedule was created, or on any time zone.

    Args:
        period: The time between two runs, in whole seconds.
        offset: Shifts every time. `Every("1h", "5m")` fires at five past each hour.

    Raises:
        ValueError: A duration has a fraction of a second, or `offset` is not less than `period`.
    """

    __slots__ = ()

    def __init__(self, period: Duration, offset: Duration = 0) -> None:
        period_us, offset_us = to_us(period), to_us(offset)
        if period_us % US_PER_S or offset_us % US_PER_S:
            given = worded(f"Every({period!r}, {offset!r})", f"every {period!r}, offset {offset!r}")
            raise ValueError(f"{given}: a schedule counts whole seconds")
        if str(offset).lstrip().startswith("-"):
            raise ValueError(f"offset={offset!r}: it must not be negative; add the period to it")
        self._rule = check_rule(EveryRule(period_us // US_PER_S, offset_us // US_PER_S))


class At(Calendar):
    """A fixed list of times: `At([launch, reminder])`.

    Args:
        times: One datetime with a time zone, or up to 1,000. Each is rounded up to a whole second.

    Raises:
        ValueError: A datetime has no time zone, or there are none or too many.
    """

    __slots__ = ()

    def __init__(self, times: datetime | Iterable[datetime]) -> None:
        given = [times] if isinstance(times, datetime | str) else times
        self._rule = check_rule(AtRule(tuple(sorted({seconds_up(time) for time in given}))))


def seconds_up(moment: datetime) -> int:
    """Return the first whole second that is not before an aware datetime."""
    return -(-instant_us(moment) // US_PER_S)


def rules_of(calendars: Calendar | Iterable[Calendar]) -> tuple[Rule, ...]:
    """Return the stored form of one calendar or of several. Raises `TypeError`."""
    is_list = hasattr(calendars, "__iter__") and not isinstance(calendars, str)
    given: list[object] = list(calendars) if is_list else [calendars]  # type: ignore[arg-type]
    for each in given:
        if not isinstance(each, Calendar):
            raise TypeError(f"{each!r} is no calendar; pass Cron(...), Every(...) or At(...)")
    return tuple(each._rule for each in given if isinstance(each, Calendar))  # pyright: ignore[reportPrivateUsage]


def check_rule(rule: Rule) -> Rule:
    """Return a rule if this machine can compute its times. Raises `ValueError`."""
    match rule:
        case CronRule():
            if len(rule.expression) > CRON_CHARS_MAX:
                raise ValueError(f"a cron expression has at most {CRON_CHARS_MAX:,} characters")
            for name, value, allowed in (("gap", rule.gap, Gap), ("fold", rule.fold, Fold)):
                if value not in get_args(allowed):
                    choices = ", ".join(map(repr, get_args(allowed)))
                    raise ValueError(f"{name}={value!r}: one of {choices}")
            cron.parse(rule.expression)
            cron.zone_of(rule.tz)
        case EveryRule():
            if rule.period_s < 1:
                raise ValueError("the period of Every must be at least one second")
            if not 0 <= rule.offset_s < rule.period_s:
                raise ValueError("the offset of Every must be less than its period")
        case AtRule():
            if not 1 <= len(rule.times_s) <= SCHEDULE_TIMES_MAX:
                raise ValueError(f"At takes 1 to {SCHEDULE_TIMES_MAX:,} times")
    return rule


def times_of(rule: Rule, after_s: int) -> Iterator[int]:
    """Yield the times of a rule that are later than `after_s`, in ascending order."""
    match rule:
        case CronRule():
            return cron.times_of(rule, after_s)
        case EveryRule():
            first_s = after_s + rule.period_s - (after_s - rule.offset_s) % rule.period_s
            return takewhile(lambda at_s: at_s <= _LATEST_S, count(first_s, rule.period_s))
        case AtRule():
            return iter(rule.times_s[bisect_right(rule.times_s, after_s) :])


def covers(rule: Rule, at_s: int) -> bool:
    """Return whether a rule that is used for `skip` excludes a time."""
    if isinstance(rule, CronRule):
        wall = datetime.fromtimestamp(at_s, cron.zone_of(rule.tz))
        return cron.parse(rule.expression).matches(wall)
    return next(times_of(rule, at_s - 1), None) == at_s


def time_text(at_s: int) -> str:
    """Return a time as it appears in the ID of a run: `2026-03-29T01:30:00Z`."""
    return instant(at_s * US_PER_S).isoformat().replace("+00:00", "Z")


def text_of(rule: Rule) -> str:
    """Return a short description of a rule."""
    match rule:
        case CronRule():
            gap = f" gap={rule.gap}" if rule.gap != "shift" or "gap" in rule.explicit else ""
            fold = f" fold={rule.fold}" if rule.fold != "first" or "fold" in rule.explicit else ""
            return f"cron {rule.expression} {rule.tz}{gap}{fold}"
        case EveryRule():
            offset = f" offset {duration_text(rule.offset_s)}" if rule.offset_s else ""
            return f"every {duration_text(rule.period_s)}{offset}"
        case AtRule():
            first_s, *others = rule.times_s
            return f"at {time_text(first_s)}" + (f" and {len(others):,} more" if others else "")
