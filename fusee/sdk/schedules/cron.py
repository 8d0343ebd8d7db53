"""Parse cron expressions, and map their wall-clock times to instants.

cronsim parses the fields and finds the matching wall-clock times. This module gives it naive times
only, because its daylight-saving rules are fixed, and adds the syntax that it lacks.
"""

import calendar
import heapq
import re
from collections.abc import Iterator
from datetime import UTC, date, datetime, timedelta, tzinfo
from functools import lru_cache
from zoneinfo import ZoneInfo

from cronsim import CronSim, CronSimError

lazy from fusee.sdk.schedules.state import CronRule

_MACROS = {
    "@HOURLY": "0 * * * *",
    "@DAILY": "0 0 * * *",
    "@MIDNIGHT": "0 0 * * *",
    "@WEEKLY": "0 0 * * 0",
    "@MONTHLY": "0 0 1 * *",
    "@YEARLY": "0 0 1 1 *",
    "@ANNUALLY": "0 0 1 1 *",
}
_DAYS = ("SUNDAY", "MONDAY", "TUESDAY", "WEDNESDAY", "THURSDAY", "FRIDAY", "SATURDAY")
_MONTHS = (
    *("JANUARY", "FEBRUARY", "MARCH", "APRIL", "MAY", "JUNE", "JULY", "AUGUST", "SEPTEMBER"),
    *("OCTOBER", "NOVEMBER", "DECEMBER"),
)
_FIELDS = {
    "second": (60, "0 to 59"),
    "minute": (60, "0 to 59"),
    "hour": (24, "0 to 23"),
    "day-of-month": (31, "1 to 31, L, LW, or a day and W"),
    "month": (12, "1 to 12, or JAN to DEC"),
    "day-of-week": (7, "0 to 7 or SUN to SAT, optionally with L or #1 to #5"),
}
"""The number of values of each field, and their description."""
_ZONE_PREFIX = re.compile(r"\s*(?:CRON_)?TZ=(\S*)", re.IGNORECASE)
_RANGE = re.compile(r"([0-9]{1,2}|[A-Z]{3,})-([0-9]{1,2}|[A-Z]{3,})(?:/([0-9]{1,2}))?")
_NEAREST_WEEKDAY = re.compile(r"([1-9]|[12][0-9]|3[01])W")
_EPOCH = datetime(1970, 1, 1)
_SECOND = timedelta(seconds=1)
_CHANGE_S = 3 * 3600
"""No change to or from daylight-saving time moves the clock further than this."""


class _Matcher(CronSim):
    """Adds `15W`, the weekday that is nearest to a day of the month."""

    nearest: frozenset[int] = frozenset()

    def match_dom(self, d: date) -> bool:
        """Return whether the day-of-month field matches a date."""
        if any(_nearest_weekday(d.year, d.month, day) == d.day for day in self.nearest):
            return True
        return super().match_dom(d)


def _nearest_weekday(year: int, month: int, day: int) -> int | None:
    """Return the Monday to Friday that is nearest to a day, within the same month."""
    last = calendar.monthrange(year, month)[1]
    if day > last:
        return None
    weekday = calendar.weekday(year, month, day)
    if weekday == calendar.SATURDAY:
        return day - 1 if day > 1 else day + 2
    if weekday == calendar.SUNDAY:
        return day + 1 if day < last else day - 2
    return day


class Expression:
    """A checked cron expression. Raises `ValueError` with the reason if it is not usable."""

    def __init__(self, text: str) -> None:
        fields = _split(text)
        self.has_seconds = len(fields) == 6
        if not self.has_seconds:
            fields.insert(0, "0")
        self._fields = fields = _normalize(fields, has_seconds=self.has_seconds)
        terms = fields[3].split(",")
        self._nearest = frozenset(int(t[:-1]) for t in terms if _NEAREST_WEEKDAY.fullmatch(t))
        self._days = ",".join(t for t in terms if not _NEAREST_WEEKDAY.fullmatch(t))
        try:
            self._parsed = self._matcher(_EPOCH)
        except CronSimError as error:
            raise ValueError(self._explain(str(error).removeprefix("Bad "))) from None
        if next(self._matcher(_EPOCH), None) is None:
            raise ValueError("it never fires, because none of its months has such a day")
        self.has_every_hour = len(self._parsed.hours) == 24

    def _matcher(self, after: datetime, month: str = "") -> _Matcher:
        second, minute, hour, _, own_month, weekday = self._fields
        fields = second, minute, hour, self._days or "1", month or own_month, weekday
        matcher = _Matcher(" ".join(fields), after)
        matcher.nearest = self._nearest
        if not self._days:
            matcher.days = set()
        return matcher

    def _explain(self, field: str) -> str:
        if field == "day-of-month":
            try:
                self._matcher(_EPOCH, month="*")
            except CronSimError:
                pass
            else:
                return "it never fires, because none of its months has such a day"
        text = dict(zip(_FIELDS, self._fields, strict=True))[field]
        return f"the {field} field {text!r} is invalid; its values are {_FIELDS[field][1]}"

    def matches(self, wall: datetime) -> bool:
        """Return whether a wall-clock time matches. Five fields match a whole minute."""
        parsed = self._parsed
        return (
            (not self.has_seconds or wall.second in parsed.seconds)
            and wall.minute in parsed.minutes
            and wall.hour in parsed.hours
            and wall.month in parsed.months
            and parsed.match_day(wall.date())
        )

    def instants(self, after_s: int, zone: tzinfo, gap: str, fold: str) -> Iterator[int]:
        """Yield the times after `after_s` in ascending order, in seconds since 1970."""
        found: list[int] = []
        try:
            near = (after_s - _CHANGE_S, after_s, after_s + _CHANGE_S)
            offset = min(datetime.fromtimestamp(s, zone).utcoffset() or timedelta() for s in near)
            for wall in self._matcher(_EPOCH + timedelta(seconds=after_s) + offset):
                earliest, instants = _instants_of(wall, zone, gap, fold)
                for instant in instants:
                    heapq.heappush(found, instant)
                # Around a change of the clock, a later wall-clock time can be an earlier instant.
                while found and found[0] <= earliest:
                    if (instant := heapq.heappop(found)) > after_s:
                        yield (after_s := instant)
        except OverflowError, ValueError:
            pass  # Python has no dates after the year 9999.
        yield from sorted({instant for instant in found if instant > after_s})


def times_of(rule: CronRule, after_s: int) -> Iterator[int]:
    """Yield the times of a rule that are later than `after_s`, in ascending order."""
    expression, gap, fold = parse(rule.expression), rule.gap, rule.fold
    if expression.has_every_hour:  # By default, every hour that really passes has its runs.
        gap = gap if "gap" in rule.explicit else "skip"
        fold = "both" if fold == "first" and "fold" not in rule.explicit else fold
    return expression.instants(after_s, zone_of(rule.tz), gap, fold)


def offset_at(tz: str, at_s: int) -> int:
    """Return the offset of a zone from UTC at an instant, in seconds."""
    return (datetime.fromtimestamp(at_s, zone_of(tz)).utcoffset() or timedelta()) // _SECOND


def offset_of(rule: CronRule, at_s: int) -> int:
    """Return the offset from UTC at which a time of a rule shows the rule's wall-clock time.

    A shifted time keeps the offset from before the jump, which may cross midnight.
    """
    offset_s = offset_at(rule.tz, at_s)
    if parse(rule.expression).matches(_EPOCH + timedelta(seconds=at_s + offset_s)):
        return offset_s
    return offset_at(rule.tz, at_s - _CHANGE_S)


def _instants_of(wall: datetime, zone: tzinfo, gap: str, fold: str) -> tuple[int, tuple[int, ...]]:
    """Return a lower bound for all later wall-clock times, and the instants of this one."""
    before, after = (
        (wall - _EPOCH - (zone.utcoffset(wall.replace(fold=n)) or timedelta())) // _SECOND
        for n in (0, 1)
    )
    if before == after:
        return before, (before,)
    if before > after:  # The clock jumps over this time. RFC 5545 uses the offset before the jump.
        return after, (before,) if gap == "shift" else ()
    return before, {"first": (before,), "last": (after,), "both": (before, after)}[fold]


def split_zone(text: str) -> tuple[str | None, str]:
    """Return the zone of a `CRON_TZ=` or `TZ=` prefix, or None, and the rest of the text."""
    prefix = _ZONE_PREFIX.match(text)
    return (None, text) if prefix is None else (prefix[1], text[prefix.end() :])


def unwrap_ranges(text: str) -> str:
    """Return an expression with ascending ranges only: `NOV-MAR` becomes `NOV-DEC,JAN-MAR`.

    A schedule stores this form, which every release can compute. Invalid terms stay as they are,
    for `parse` to refuse. Raises `ValueError` if a range is ambiguous.
    """
    fields = text.split()
    if len(fields) in (5, 6):
        names = list(_FIELDS)[-len(fields) :]
        try:
            fields = [
                ",".join(_unwrap(term, name) for term in field.split(","))
                for name, field in zip(names, fields, strict=True)
            ]
        except ValueError as error:
            raise ValueError(f"cron expression {text.strip()!r}: {error}") from None
    return " ".join(fields)


def _unwrap(term: str, field: str) -> str:
    found = _RANGE.fullmatch(term.upper())
    if found is None:
        return term
    size, lowest = _FIELDS[field][0], int(field in ("day-of-month", "month"))
    names = {"month": _MONTHS, "day-of-week": _DAYS}.get(field, ())
    ends = [_number(end, names, lowest) for end in found.groups()[:2]]
    if not all(end.isdigit() for end in ends):
        return term
    (first, last), step, highest = map(int, ends), int(found[3] or 1), lowest + size - 1
    if names is _DAYS and last == 0:
        return term  # Sunday is also 7, so this range ascends.
    if not (lowest <= last < first <= highest + (names is _DAYS) and 1 <= step <= size):
        return term
    if field == "day-of-month" and step > 1:
        raise ValueError(
            f"{term!r} is ambiguous, because its step crosses the end of months of different"
            " lengths; list the days"
        )
    parts = range(first, highest + 1), range(lowest, last + 1)
    if step > 1:
        spans = [(value, value) for value in [*parts[0], *parts[1]][::step]]
    else:
        spans = [(part[0], part[-1]) for part in parts if part]
    has_names = not (found[1].isdigit() or found[2].isdigit())
    return ",".join(
        "-".join(names[n - lowest][:3] if has_names else str(n) for n in dict.fromkeys(span))
        for span in spans
    )


def _split(text: str) -> list[str]:
    fields = text.upper().split()
    if len(fields) == 1 and fields[0] in _MACROS:
        return _MACROS[fields[0]].split()
    if fields and fields[0].startswith("@"):
        names = ", ".join(_MACROS).lower()
        raise ValueError(f"the names are {names}; for an interval, use Every")
    if len(fields) not in (5, 6):
        raise ValueError(
            f"it has {len(fields)} fields instead of five (minute, hour, day of month, month, day"
            " of week), or six with the second first; there is no field for the year"
        )
    return fields


def _normalize(fields: list[str], *, has_seconds: bool) -> list[str]:
    """Rewrite six fields in the syntax of cronsim, and refuse those that are ambiguous."""
    second, minute, hour, day, month, weekday = fields
    if has_seconds and "?" in (hour, month):
        raise ValueError(
            "it seems to end with a year, but six fields begin with the second; remove the year"
        )
    if has_seconds and day == "?" and re.search(r"(?<![#/0-9])[0-9]", weekday):
        raise ValueError(
            "it is ambiguous, because Quartz counts the days of the week from Sunday = 1 and cron"
            " from Sunday = 0; write their names, such as MON-FRI"
        )
    day, weekday = ("*" if field == "?" else field for field in (day, weekday))
    if "*" not in (day, weekday) and "*" in (day[0], weekday[0]):
        raise ValueError(
            "it is ambiguous, because some crons require both day fields to match when one begins"
            " with *, and others either; write a range such as 1-31/2 to match either field"
        )
    month = re.sub(r"[A-Z]{3,}", lambda name: _number(name[0], _MONTHS, 1), month)
    weekday = re.sub(r"[A-Z]{3,}?(?=L?\b)", lambda name: _number(name[0], _DAYS, 0), weekday)
    weekday = re.sub(r"(?<=[1-7])-0\b", "-7", weekday)
    fields = [second, minute, hour, day, month, weekday]
    for (name, (size, _)), field in zip(_FIELDS.items(), fields, strict=True):
        if any(int(step) > size for step in re.findall(r"/([0-9]+)", field)):
            raise ValueError(
                f"the step in the {name} field {field!r} is larger than the field, and a step"
                " begins anew each time the field does; for an interval, use Every"
            )
    return fields


def _number(name: str, names: tuple[str, ...], first: int) -> str:
    """Return the number of a name or of its abbreviation, or the text itself if it is neither."""
    return next((str(n) for n, full in enumerate(names, first) if full.startswith(name)), name)


@lru_cache(maxsize=256)
def parse(text: str) -> Expression:
    """Return the expression of a text. Raises `ValueError` with the reason."""
    try:
        return Expression(text)
    except ValueError as error:
        raise ValueError(f"cron expression {text!r}: {error}") from None


def zone_of(name: str) -> tzinfo:
    """Return an IANA time zone. Raises `ValueError` if this machine does not know it."""
    if name == "UTC":
        return UTC
    try:
        if name != "localtime":  # It would differ between replicas.
            return ZoneInfo(name)
    except KeyError, ValueError, OSError:
        pass
    raise ValueError(
        f"the time zone {name!r} is not known; use an IANA name such as 'Europe/Berlin', and"
        " install tzdata if this machine has no time zone database"
    )
