"""Turn values into the texts and links of pages. Templates escape everything returned here."""

from datetime import UTC, datetime, timedelta
from itertools import groupby
from urllib.parse import urlencode

import msgspec

lazy from fusee.values.failure.recorded import FailureInfo, FrameInfo

INDENTED_CHARS_MAX = 50_000
INDENTED_BRACKETS_MAX = 500
"""Indenting a deeply nested value takes space that is quadratic in its depth."""
_TONES = {
    "good": ("completed", "healthy", "active", "backup"),
    "busy": ("running", "pending", "primary", "finishing", "started"),
    "wait": ("waiting", "delayed", "queued"),
    "bad": ("failed", "unavailable", "unreachable", "cannot start"),
    "warn": ("held", "retrying", "timed_out", "timed out", "degraded", "paused", "terminated"),
}
_TONE_OF = {word: tone for tone, words in _TONES.items() for word in words}


def link(page: str, **parameters: object) -> str:
    """Return the relative URL of a page. Parameters that are None or empty are left out."""
    given = {name: value for name, value in parameters.items() if value not in (None, "")}
    return f"./{page}?{urlencode(given)}" if given else f"./{page}"


def quoted(text: str) -> str:
    """Return a text as a value of the query language."""
    doubled = text.replace("'", "''")
    return f"'{doubled}'"


def equals(field: str, text: str) -> str:
    """Return the condition of the query language that a field has this text."""
    return f"{field} = {quoted(text)}"


def tone(state: str) -> str:
    """Return the CSS class that gives a state its colour."""
    return _TONE_OF.get(state, "plain")


def timestamp(moment: datetime) -> str:
    """Return a time in UTC, to the second."""
    return moment.astimezone(UTC).strftime("%Y-%m-%d %H:%M:%S")


def duration(length: timedelta) -> str:
    """Return a duration in its one or two largest units."""
    seconds = max(0.0, length.total_seconds())
    if seconds < 0.001:
        return f"{seconds * 1e6:.0f} µs" if seconds else "0"
    if seconds < 1:
        return f"{seconds * 1e3:.{1 if seconds < 0.01 else 0}f} ms"
    if seconds < 60:
        return f"{seconds:.{2 if seconds < 10 else 0}f} s"
    minutes, rest = divmod(int(seconds), 60)
    hours, minutes = divmod(minutes, 60)
    days, hours = divmod(hours, 24)
    if days:
        return f"{days:,} d {hours} h".removesuffix(" 0 h")
    if hours:
        return f"{hours} h {minutes} min".removesuffix(" 0 min")
    return f"{minutes} min {rest} s".removesuffix(" 0 s")


def number(value: int | None) -> str:
    """Return a number with separators, or a dash if it is unknown."""
    return "–" if value is None else f"{value:,}"


def size(size_bytes: int) -> str:
    """Return a size in bytes, KiB or MiB."""
    if size_bytes < 1024:
        return f"{size_bytes} B"
    return (
        f"{size_bytes / 1024:.1f} KiB" if size_bytes < 2**20 else f"{size_bytes / 2**20:,.1f} MiB"
    )


def indented(text: str) -> str:
    """Return JSON with line breaks and its digits unchanged. Other text is returned as it is."""
    if len(text) > INDENTED_CHARS_MAX or text.count("[") + text.count("{") > INDENTED_BRACKETS_MAX:
        return text
    try:
        return msgspec.json.format(text, indent=2)
    except msgspec.DecodeError, UnicodeError, RecursionError:
        return text


def frame_groups(failure: FailureInfo) -> list[tuple[str, list[FrameInfo]]]:
    """Return the groups of neighbouring frames that have the same origin."""
    groups = groupby(failure.frames, lambda frame: frame.origin)
    return [(origin, list(frames)) for origin, frames in groups]


def plain(value: object) -> str:
    """Return the value of a search attribute or of a memo as text."""
    if isinstance(value, datetime):
        return timestamp(value)
    return value if isinstance(value, str) else msgspec.json.encode(value).decode()
