"""Output formats: aligned columns, tab-separated values, or one JSON document.

Cells are never truncated, wrapped or coloured. A very long cell pushes the rest of its own line to
the right without widening the column. Payloads and names come from users, so control characters are
escaped before they reach a terminal.
"""

import re
import sys
import unicodedata
from collections.abc import Collection, Sequence
from datetime import UTC, datetime
from typing import Any

import click
import msgspec

from fusee.base.escapes import escape_json
lazy from fusee.engine.reports.control_info import ControlEvent

TABLE, JSON, TSV = "table", "json", "tsv"
FORMATS = (TABLE, JSON, TSV)
COLUMN_WIDTH_MAX = 160
"""A cell wider than this does not widen its column."""
_FORMULA = re.compile(r'(?!-(?:[0-9][0-9,.]*)?$)[ "]*[=+\-@]')
"""The start of a cell that a spreadsheet would evaluate, even after it has removed the quotes. A
negative number and the `-` that stands for no value are not formulas."""
_OPEN_QUOTE = re.compile(r' *"(?:[^"]|"")*+')
"""A cell that a CSV reader takes for the start of a longer one."""


class PayloadCell(str):
    """A TSV cell with JSON text. Scripts parse it, so it is quoted only if it would merge cells."""

    __slots__ = ()


def print_json(document: Any, *, one_line: bool = False) -> None:
    """Print one JSON document."""
    data = msgspec.json.encode(document)
    click.echo(escape_json((data if one_line else msgspec.json.format(data, indent=2)).decode()))


def print_json_cell(payload: bytes) -> None:
    """Print a JSON value as the only cell of a TSV table: still exact, and never a formula."""
    text = escape_json(payload.decode())
    if text.startswith('"') and _FORMULA.match(text):
        text = f'"\\u{ord(text[1]):04x}{text[2:]}'
    click.echo(text)


def print_tsv(header: Sequence[str], rows: Sequence[Sequence[str]]) -> None:
    r"""Print a header and rows. Tabs, line breaks and backslashes in cells become \t, \n, \\.

    A cell that a spreadsheet would take for a formula gets an apostrophe in front. Any other cell
    that begins with a double quote is quoted as in CSV, because spreadsheets and CSV libraries
    would read on to the next quote, across cells and rows.
    """
    for row in (header, *rows):
        click.echo("\t".join(_escaped(cell) for cell in row))


def print_table(
    header: Sequence[str],
    rows: Sequence[Sequence[str]],
    indent: str = "",
    numbers: Collection[str] = (),
) -> None:
    """Print aligned columns. The columns named in `numbers` are right-aligned."""
    shown = [[visible(cell) for cell in row] for row in (header, *rows)]
    widths = [
        max((width for row in shown if (width := cells_of(row[i])) <= COLUMN_WIDTH_MAX), default=0)
        for i in range(len(header))
    ]
    for row in shown:
        line = "  ".join(
            " " * (width - cells_of(cell)) + cell
            if name in numbers
            else cell + " " * (width - cells_of(cell))
            for cell, width, name in zip(row, widths, header, strict=True)
        )
        click.echo(indent + line.rstrip())


def print_note(text: str) -> None:
    """Print a note on stderr, so that stdout carries only the result."""
    click.echo(f"note: {visible(text)}", err=True)


def print_warning(text: str) -> None:
    """Print a warning on stderr."""
    click.echo(f"fusee: warning: {visible(text)}", err=True)


def visible(text: str) -> str:
    """Escape the control characters of `text` in Python's notation."""
    if text.isprintable():
        return text
    return "".join(c if c.isprintable() or c == " " else _written(c) for c in text)


def cells_of(text: str) -> int:
    """Return how many columns of a terminal a text takes."""
    if text.isascii():
        return len(text)
    wide = sum(unicodedata.east_asian_width(c) in "WF" for c in text)
    return len(text) + wide - sum(unicodedata.combining(c) != 0 for c in text)


def timestamp(at: datetime | None) -> str:
    """Format a time for display, always in UTC so that all hosts print the same."""
    return "" if at is None else at.astimezone(UTC).strftime("%Y-%m-%d %H:%M:%SZ")


def event_text(event: ControlEvent) -> str:
    """Format who took an action, when and why. Pass the result through `visible`."""
    action = f"{event.action.replace('_', ' ')} {event.name or event.detail}".rstrip()
    by = f" by {event.by}" if event.by else ""
    reason = f": {event.reason}" if event.reason else ""
    return f"{action} at {timestamp(event.at)}{by}{reason}"


def print_last_change(name: str, events: Sequence[ControlEvent]) -> None:
    """Print the last change of a limit or a queue, if it has one, below their table."""
    if events:
        click.echo(visible(f"{name}: {event_text(events[-1])}"))


def duration(took_us: int | None) -> str:
    """Format a duration for display."""
    if took_us is None:
        return ""
    for limit_us, unit_us, unit in ((1_000, 1, "µs"), (1_000_000, 1_000, "ms"), (60e6, 1e6, "s")):
        if took_us < limit_us:
            value = took_us / unit_us
            return f"{value:.1f} {unit}" if value < 10 and unit != "µs" else f"{value:.0f} {unit}"
    seconds = took_us // 1_000_000
    for size, name, smaller, small in ((86400, "d", 3600, "h"), (3600, "h", 60, "m")):
        if seconds >= size:
            return f"{seconds // size}{name} {seconds % size // smaller}{small}"
    return f"{seconds // 60}m {seconds % 60}s"


def prepare_streams() -> None:
    """Make stdout and stderr escape characters that they cannot encode, instead of raising."""
    for stream in (sys.stdout, sys.stderr):
        reconfigure = getattr(stream, "reconfigure", None)
        if reconfigure is not None:
            reconfigure(errors="backslashreplace")


def _written(character: str) -> str:
    return repr(character)[1:-1]


def _escaped(cell: str) -> str:
    text = visible(cell.replace("\\", "\\\\"))
    if _FORMULA.match(text):
        return f"'{text}"
    if isinstance(cell, PayloadCell):
        needs_quotes = _OPEN_QUOTE.fullmatch(text) is not None
    else:
        needs_quotes = text.lstrip().startswith('"')
    return '"' + text.replace('"', '""') + '"' if needs_quotes else text
