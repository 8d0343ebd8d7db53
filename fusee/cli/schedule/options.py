"""The option types that the `fusee schedule` commands share."""

from datetime import datetime, timedelta, tzinfo
from typing import get_args

import click

from fusee.base.iso_times import IsoTime, parse_iso_time
from fusee.cli.options import NAME
from fusee.sdk.schedules.cron import zone_of
from fusee.sdk.schedules.state import Overlap

OVERLAP = click.Choice(get_args(Overlap))
name_argument = click.argument("name", type=NAME)
tz_option = click.option(
    "--tz",
    default="UTC",
    show_default=True,
    metavar="ZONE",
    help="The IANA time zone of cron expressions without CRON_TZ=, and of times without an offset.",
)


def moment_of(text: str, tz: str, option: str, *, ends_day: bool = False) -> datetime:
    """Parse an ISO 8601 time. With `ends_day`, a date alone means the last second of that day."""
    try:
        zone = zone_of(tz)
    except ValueError as error:
        raise click.BadParameter(str(error), param_hint="--tz") from None
    written = parse_iso_time(text)
    if written is None:
        problem = f"{text!r} is not a time; write it like 2026-03-01 or 2026-03-01T02:30Z"
        raise click.BadParameter(problem, param_hint=option)
    if ambiguity := _ambiguity_of(written, zone):
        raise click.BadParameter(f"{text!r} {ambiguity}", param_hint=option)
    moment = written.moment.replace(tzinfo=written.moment.tzinfo or zone)
    if ends_day and written.is_date_only:
        # Where the clock changes at midnight, the last hour of the day is repeated or missing.
        return moment.replace(hour=23, minute=59, second=59, fold=1)
    return moment


def _ambiguity_of(written: IsoTime, zone: tzinfo) -> str | None:
    """Say why a text may mean two instants, or return None if it means one."""
    moment, offset = written.moment, written.moment.utcoffset()
    if written.is_date_only:
        if offset is None or offset >= timedelta(0):
            return None
        return (
            f"can end with an offset or with a time of day; write {moment.isoformat()} or"
            f" {(moment.replace(tzinfo=None) - offset).isoformat()}"
        )
    before, after = (moment.replace(tzinfo=zone, fold=fold) for fold in (0, 1))
    if offset is not None or before.utcoffset() == after.utcoffset():
        return None
    return (
        f"is skipped or repeated when the clock changes in {zone}; write {before.isoformat()} or"
        f" {after.isoformat()}"
    )
