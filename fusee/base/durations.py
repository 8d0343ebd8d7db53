"""Convert the durations and instants that users write to whole microseconds.

Text is parsed in two steps. The compact form, "1h30m", is all that the first release accepted. Any
other text may be another spelling: "90 min", "PT1H30M", "1:30:00" or a number of seconds. The code
of a run that began below format level 3 may have caught the error for such a spelling, so it keeps
getting that error, live and on replay.

A negative duration counts as zero, since `deadline - now` is negative once the deadline has passed.
NaN and infinity are refused; calls that allow "no limit" take `None` for it. A naive datetime is
refused, because it means a different instant on a machine in another time zone.
"""

import math
import re
from datetime import UTC, datetime, timedelta
from decimal import MAX_EMAX, MAX_PREC, MIN_EMIN, Context, Decimal
from functools import lru_cache

from fusee.base.language import worded
from fusee.base.patterns import lazy_pattern
from fusee.base.run_rules import WRITER

HOUR_US = 3_600_000_000
_UNITS_US = {
    "us": 1,
    "ms": 1_000,
    "s": 1_000_000,
    "m": 60_000_000,
    "h": HOUR_US,
    "d": 86_400_000_000,
    "w": 604_800_000_000,
}
_PART = lazy_pattern(r"([0-9]+(?:\.[0-9]+)?)\s*(us|ms|s|m|h|d|w)\s*", re.ASCII)
_UNIT_NAMES = {
    name: unit
    for unit, names in {
        "us": "us µs μs usec usecs microsecond microseconds",
        "ms": "ms msec msecs millis millisecond milliseconds",
        "s": "s sec secs second seconds",
        "m": "m min mins minute minutes",
        "h": "h hr hrs hour hours",
        "d": "d day days",
        "w": "w wk wks week weeks",
    }.items()
    for name in names.split()
}
_MONTHS_AND_YEARS = (
    "mo",
    "mos",
    "mon",
    "mons",
    "month",
    "months",
    "y",
    "yr",
    "yrs",
    "year",
    "years",
)
_NUMBER = r"[0-9]+(?:\.[0-9]+)?|\.[0-9]+"
_SPELLED_PART = lazy_pattern(rf"({_NUMBER})\s*([^\W\d_]+)(?:,?\s*(?:and\s+)?(?=[0-9]))?")
_ISO_8601 = lazy_pattern(
    rf"P(?=.)(?:(?P<years>{_NUMBER})Y)?(?:(?P<months>{_NUMBER})M)?"
    rf"(?:(?P<w>{_NUMBER})W)?(?:(?P<d>{_NUMBER})D)?"
    rf"(?:T(?=.)(?:(?P<h>{_NUMBER})H)?(?:(?P<m>{_NUMBER})M)?(?:(?P<s>{_NUMBER})S)?)?",
    re.IGNORECASE,
)
_CLOCK = lazy_pattern(  # As `str(timedelta)` writes it.
    r"(?:(?P<d>[0-9]+) days?,? )?(?P<h>[0-9]+):(?P<m>[0-5][0-9]):(?P<s>[0-5][0-9](?:\.[0-9]+)?)"
)
_EXACT = Context(prec=MAX_PREC, Emin=MIN_EMIN, Emax=MAX_EMAX)
"""Never rounds, whatever the application has set in its own context."""
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MICROSECOND = timedelta(microseconds=1)
LATEST_US = (datetime.max.replace(tzinfo=UTC) - _EPOCH) // _MICROSECOND
"""The last microsecond of the year 9999, after which Python has no datetimes."""
EARLIEST_US = (datetime.min.replace(tzinfo=UTC) - _EPOCH) // _MICROSECOND
_TEXT_MAX = 100
_HOW = 'write it like "500ms", "10m", "1h30m" or "7d", as a timedelta, or as seconds'
"""Journals hold this text as part of an error that workflow code has caught: do not reword it."""
_NO_FIXED_LENGTH = 'months and years have no fixed length; write days, such as "30d" or "365d"'


def to_us(value: str | timedelta | float) -> int:
    """Return a duration in whole microseconds. A negative duration becomes 0.

    Raises `ValueError` if the value is not a duration, or would end after the year 9999.
    """
    if isinstance(value, str):
        exact = _parse_compact(value)
        if exact is None:
            if not WRITER.rules.reads_spelled_durations:
                raise _not_a_duration(value)
            exact = _parse_spelled(value)
    elif isinstance(value, timedelta):
        exact = value // _MICROSECOND
    elif isinstance(value, bool) or not isinstance(value, (int, float)):  # pyright: ignore[reportUnnecessaryIsInstance]
        raise TypeError(f"a {type(value).__name__} is not a duration; {_HOW}")
    elif isinstance(value, float) and not math.isfinite(value):
        raise ValueError(f"{value} is not a duration; {_HOW}; None where no limit is meant")
    else:
        exact = round(_EXACT.multiply(Decimal.from_float(value), 1_000_000))
    if exact > LATEST_US:
        advice = worded("None", "leave it out")
        raise ValueError(f"the duration ends after the year 9999; {advice} where no limit is meant")
    return max(exact, 0)


def seconds(value: str | timedelta | float) -> float:
    """Return a duration in seconds, under the rules of `to_us`."""
    return to_us(value) / 1_000_000


@lru_cache(maxsize=256)  # Workflows repeat a few durations, especially during replay.
def duration_text(seconds: int) -> str:
    """Return a positive number of seconds in the form `1h30m`."""
    parts: list[str] = []
    for unit, size in (("d", 86_400), ("h", 3600), ("m", 60), ("s", 1)):
        amount, seconds = divmod(seconds, size)
        if amount:
            parts.append(f"{amount}{unit}")
    return "".join(parts)


def _parse_compact(text: str) -> int | None:
    rest = text.strip() if len(text) <= _TEXT_MAX else ""
    negative = rest.startswith("-")
    rest = rest.removeprefix("-")
    amounts: dict[str, str] = {}
    position = 0
    last = math.inf
    while match := _PART.match(rest, position):
        size = _UNITS_US[match[2]]
        if size >= last:  # "1m1h" and "1m1m" are probably typos.
            break
        amounts[match[2]] = match[1]
        position = match.end()
        last = size
    if not rest or position != len(rest):
        return None
    return -_total_us(amounts) if negative else _total_us(amounts)


def _total_us(amounts: dict[str, str]) -> int:
    """Add up the number of each unit exactly, and round half to even."""
    total = Decimal(0)
    for unit, amount in amounts.items():
        total = _EXACT.fma(Decimal(amount), _UNITS_US[unit], total)
    return round(total)


def _how() -> str:
    return worded(_HOW, 'write it like "500ms", "10m", "1h30m" or "7d"')


def _not_a_duration(text: str, advice: str = "") -> ValueError:
    return ValueError(f"{text[:_TEXT_MAX]!r} is not a duration; {advice or _how()}")


@lru_cache(maxsize=256)
def _parse_spelled(text: str) -> int:
    rest = text.strip() if len(text) <= _TEXT_MAX else ""
    sign = -1 if rest.startswith("-") else 1
    try:
        amounts = _amounts(rest[1:] if rest.startswith(("-", "+")) else rest)
    except ValueError as advice:
        raise _not_a_duration(text, str(advice)) from None
    return sign * _total_us(amounts)


def _amounts(text: str) -> dict[str, str]:
    """Return the number that a text gives for each unit. Raises `ValueError` with advice."""
    if re.fullmatch(_NUMBER, text):
        return {"s": text}
    if re.search("[0-9],[0-9]", text):
        raise ValueError(
            "a comma can mark decimals or thousands; write decimals with a point and thousands"
            ' without a mark, as in "1.5h" and "1500ms"'
        )
    if re.fullmatch("[0-9]+:[0-9]{2}", text):
        raise ValueError(
            'it can be hours and minutes, or minutes and seconds; write "1h30m" or "1m30s"'
        )
    if match := _ISO_8601.fullmatch(text) or _CLOCK.fullmatch(text):
        amounts = {unit: amount for unit, amount in match.groupdict().items() if amount}
        # Some libraries write every part, as in "P0Y0M1DT0H0M0S".
        if Decimal(amounts.pop("years", 0)) or Decimal(amounts.pop("months", 0)):
            raise ValueError(_NO_FIXED_LENGTH)
        return amounts
    return _amounts_in_words(text)


def _amounts_in_words(text: str) -> dict[str, str]:
    amounts: dict[str, str] = {}
    position = 0
    while match := _SPELLED_PART.match(text, position):
        amount, name = match.groups()
        if name == "M":
            raise ValueError(
                f'"M" can mean minutes or months; write "{amount}m" for minutes, or use days'
            )
        if name.lower() in _MONTHS_AND_YEARS:
            raise ValueError(_NO_FIXED_LENGTH)
        unit = _UNIT_NAMES.get(name.lower())
        if unit is None or any(_UNITS_US[earlier] <= _UNITS_US[unit] for earlier in amounts):
            break
        amounts[unit] = amount
        position = match.end()
    if not amounts or position != len(text):
        raise ValueError(_how())
    return amounts


def instant_us(value: datetime) -> int:
    """Return an aware datetime as microseconds since 1970. Raises `ValueError` for naive ones."""
    if not isinstance(value, datetime):  # pyright: ignore[reportUnnecessaryIsInstance]
        raise TypeError(f"a {type(value).__name__} is not an instant; pass an aware datetime")
    if value.utcoffset() is None:
        raise ValueError(
            f"{value.isoformat()} has no timezone; use datetime.now(UTC) or .replace(tzinfo=...)"
        )
    return (value - _EPOCH) // _MICROSECOND


def instant(at_us: int) -> datetime:
    """Convert microseconds since 1970 to a UTC datetime, clamped to the range of `datetime`.

    A valid datetime in another time zone can lie outside that range in UTC.
    """
    return _EPOCH + timedelta(microseconds=max(EARLIEST_US, min(at_us, LATEST_US)))
