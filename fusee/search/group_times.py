"""Put a query's times of start and end into group time, which the run store holds (TM-4)."""

from collections.abc import Callable

from msgspec.structs import replace

from fusee.search.expressions import (
    All,
    Among,
    AnyOf,
    Between,
    Compare,
    Condition,
    Instant,
    Not,
    Search,
    Value,
)
lazy from fusee.base.clock_corrections import ClockCorrections

_FIELDS = ("started", "closed")


def in_group_time(search: Search, corrections: ClockCorrections) -> Search:
    """Convert a resolved query. Times in search attributes are the user's own, and stay."""
    if search.where is None or not corrections.entries:
        return search
    return replace(search, where=_condition(search.where, corrections))


def _condition(condition: Condition, corrections: ClockCorrections) -> Condition:
    first, last = corrections.first_group_us, corrections.last_group_us
    match condition:
        case Not(inner):
            return Not(_condition(inner, corrections))
        case All(conditions) | AnyOf(conditions):
            return type(condition)(tuple(_condition(one, corrections) for one in conditions))
        case Compare(field, how, value) if field.name in _FIELDS:
            return Compare(field, how, _time(value, last if how in ("<=", ">") else first))
        case Between(field, low, high) if field.name in _FIELDS:
            return Between(field, _time(low, first), _time(high, last))
        case Among(field, values) if field.name in _FIELDS:
            return Among(field, tuple(_time(value, first) for value in values))
        case _:
            return condition


def _time(value: Value, convert: Callable[[int], int]) -> Value:
    assert isinstance(value, Instant), "the query is resolved"
    return Instant(convert(value.at_us))
