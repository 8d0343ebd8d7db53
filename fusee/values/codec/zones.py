"""The details of a datetime that RFC 3339 text does not hold: its zone, and its `fold`."""

from datetime import datetime, timedelta, timezone, tzinfo
from functools import cache
lazy from zoneinfo import ZoneInfo

from fusee.base.run_rules import WRITER
from fusee.values.codec.plan import PlanError, describe
lazy from fusee.values.codec.exact import Details

_MINUTE = timedelta(minutes=1)
_MICROSECOND = timedelta(microseconds=1)


@cache
def zone_info_class() -> type[ZoneInfo]:
    """Return `ZoneInfo`. It is imported on first use, because many programs have no named zones."""
    from zoneinfo import ZoneInfo

    return ZoneInfo


def zone_details(moment: datetime) -> Details:
    """Return the details of a datetime. Raises `PlanError` if its zone cannot be stored."""
    zone, offset = moment.tzinfo, moment.utcoffset()
    details: Details = {"fold": 1} if moment.fold else {}
    if zone is None or offset is None:
        return details
    if offset % _MINUTE:
        details["offset_us"] = offset // _MICROSECOND
    if isinstance(zone, timezone):
        if moment.tzname() != timezone(offset).tzname(None):
            details["name"] = moment.tzname()
    elif isinstance(zone, zone_info_class()) and zone.key:
        details["zone"] = zone.key
    elif key := _pytz_key(zone):
        details["zone"] = key
    # botocore returns dateutil's tzlocal. It stands for an offset, as `.astimezone()` gives one.
    elif zone.utcoffset(None) is None and type(zone).__name__ != "tzlocal":
        raise PlanError(
            f"the time zone, a {describe(zone)}, cannot be stored; convert the datetime with "
            ".astimezone(ZoneInfo('Europe/Berlin')) or .astimezone(UTC)"
        )
    return details


def _pytz_key(zone: tzinfo) -> str | None:
    """Return the name of a zone of pytz whose offset varies. It is read as a `ZoneInfo`."""
    is_pytz = type(zone).__module__ == "pytz.tzfile" and zone.utcoffset(None) is None
    return getattr(zone, "zone", None) if is_pytz and WRITER.rules.stores_ordinary_values else None


def restore_zone(moment: datetime, details: Details) -> datetime:
    """Return a datetime that was read from its text with its details put back."""
    if "offset_us" in details:
        moment = moment.astimezone(timezone(details["offset_us"] * _MICROSECOND))
    moment = moment.replace(fold=details.get("fold", 0))
    offset = moment.utcoffset()
    if "name" in details and offset is not None:
        return moment.replace(tzinfo=timezone(offset, details["name"]))
    if "zone" not in details:
        return moment
    try:
        zone = zone_info_class()(details["zone"])
    except KeyError, ValueError, OSError:
        raise PlanError(
            f"the time zone {details['zone']!r:.80} is not known on this machine; install tzdata"
        ) from None
    # If the zone's rules have changed since the write, the instant is kept, not the wall time.
    local = moment.replace(tzinfo=zone)
    return local if local.utcoffset() == offset else moment.astimezone(zone)
