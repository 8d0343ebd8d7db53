"""Formatting that the backup commands share."""

from collections.abc import Mapping
from pathlib import Path

import click

from fusee.base.durations import instant
from fusee.base.limits import KIB, MIB
from fusee.cli.output import JSON, TSV, print_json, print_tsv


def print_fields(output: str, fields: Mapping[str, object], text: str) -> None:
    """Print a result: `fields` as JSON or, without the nested ones, as TSV; otherwise `text`."""
    if output == JSON:
        print_json(fields)
    elif output == TSV:
        flat = {name: value for name, value in fields.items() if not isinstance(value, list)}
        row = ["" if value is None else str(value) for value in flat.values()]
        print_tsv([name.upper() for name in flat], [row])
    else:
        click.echo(text)


def time_of(ts_us: int) -> str | None:
    """Return a group time in the form that `--to-time` takes, or None for 0."""
    return instant(ts_us).isoformat().replace("+00:00", "Z") if ts_us else None


def no_engine_text(directory: Path) -> str:
    """Return the message of a backup command that needs a running engine and finds none."""
    return f"no engine has {directory} open; start it, and run this command again"


def size_of(size_bytes: int) -> str:
    """Format a size for display."""
    return f"{size_bytes / MIB:,.1f} MiB" if size_bytes >= MIB else f"{size_bytes / KIB:.1f} KiB"
