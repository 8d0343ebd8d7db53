"""Check a query against the attributes that exist, and convert its values to comparable ones.

A field is either built in, or an attribute that at least one run has. If a run lacks the attribute,
every comparison with it is false, even `!=`. `NOT` inverts any condition.
"""

from __future__ import annotations

import difflib
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from msgspec.structs import replace

from fusee.record.attributes import AttributeKind
from fusee.search.expressions import (
    All,
    Among,
    AnyOf,
    Between,
    Compare,
    Condition,
    Contains,
    Instant,
    IsNull,
    Not,
    Now,
    Order,
    QueryField,
    Search,
    StartsWith,
    Test,
    Value,
)
from fusee.search.instants import parse_instant
from fusee.search.tokenizer import bad

if TYPE_CHECKING:
    from fusee.base.errors import BadQuery

TEXT, LIST, NUMBER, BOOL, TIME = AttributeKind

FIELDS: Mapping[str, AttributeKind] = {
    "id": TEXT,
    "run": NUMBER,
    "workflow": TEXT,
    "version": TEXT,
    "status": TEXT,
    "held": TEXT,
    "started": TIME,
    "closed": TIME,
}
"""The built-in fields. `held` and `closed` have a value only for some runs."""
STATUS = "status"
HELD = "held"
GROUPS = ("status", "workflow", "version", "held")
ORDERS = ("started", "closed")

Known = Mapping[str, frozenset[AttributeKind]]
"""Maps the name of each existing attribute to the kinds of its values."""

_WORDS = {TEXT: "text", LIST: "list", NUMBER: "number", BOOL: "boolean", TIME: "time"}
_SAMPLES = {
    TEXT: "'like this'",
    NUMBER: "12.5",
    BOOL: "true or false",
    TIME: "2026-06-02T14:00Z or now - 2h",
}


def kind_of(value: Value) -> AttributeKind:
    """Return the kind of a value in a query."""
    match value:
        case bool():
            return BOOL
        case str():
            return TEXT
        case int() | float():
            return NUMBER
        case Instant() | Now():
            return TIME


def resolve(
    search: Search, query: str, known: Known, statuses: tuple[str, ...], now_us: int
) -> Search:
    """Return the query with every time as an `Instant`, and with names spelled as stored.

    Raises `BadQuery` for a field that no run has, or a value that does not fit its field.
    """
    resolver = _Resolver(query, known, statuses, now_us)
    where = None if search.where is None else resolver.condition(search.where)
    order = None if search.order is None else resolver.order(search.order)
    if search.group is not None and search.group.name not in GROUPS:
        text = f"runs can be grouped by {', '.join(GROUPS[:-1])} or {GROUPS[-1]}"
        raise bad(query, search.group.at, text)
    return Search(where, order, search.group)


class _Resolver:
    def __init__(self, query: str, known: Known, statuses: tuple[str, ...], now_us: int) -> None:
        self._query = query
        self._known = known
        self._statuses = statuses
        self._now_us = now_us

    def _bad(self, field: QueryField, problem: str) -> BadQuery:
        return bad(self._query, field.at, problem)

    def _find(self, field: QueryField) -> tuple[QueryField, frozenset[AttributeKind]]:
        """Return a field's stored spelling and its kinds, preferring an exact match of case."""
        if field.name in FIELDS:
            return field, frozenset((FIELDS[field.name],))
        kinds = self._known.get(field.name)
        if kinds:
            return field, kinds
        same = sorted({name for name in self._known if name.lower() == field.name.lower()})
        if len(same) > 1:
            raise self._bad(field, f"{field.name!r} can be {' or '.join(same)}; write one of them")
        if same:
            return QueryField(same[0], field.at), self._known[same[0]]
        names = {name.lower(): name for name in (*self._known, *FIELDS)}
        near = difflib.get_close_matches(field.name.lower(), names, n=3, cutoff=0.6)
        hint = f"did you mean {' or '.join(names[name] for name in near)}?"
        if not near:
            hint = f"the fields are {', '.join((*FIELDS, *sorted(self._known)[:20]))}"
        raise self._bad(field, f"no run has {field.name!r}; {hint}")

    def order(self, order: Order) -> Order:
        """Check that runs can be sorted by the order's field, and resolve its name."""
        field, kinds = self._find(order.field)
        if field.name in FIELDS and field.name not in ORDERS:
            text = (
                f"runs can be sorted by {', '.join(ORDERS)} or an attribute, not by {field.name!r}"
            )
            raise self._bad(field, text)
        if len(kinds) > 1 or LIST in kinds:
            what = " and ".join(f"{_WORDS[kind]}s" for kind in sorted(kinds))
            raise self._bad(
                field,
                f"{field.name!r} cannot be sorted: its values are {what}; sort by an attribute"
                " whose values have one type and are not lists",
            )
        return Order(field, order.descending)

    def condition(self, condition: Condition) -> Condition:
        """Resolve the fields and values of a condition."""
        match condition:
            case Not(inner):
                return Not(self.condition(inner))
            case All(conditions):
                return All(tuple(map(self.condition, conditions)))
            case AnyOf(conditions):
                return AnyOf(tuple(map(self.condition, conditions)))
            case _:
                return self._test(condition)

    def _test(self, test: Test) -> Condition:
        field, kinds = self._find(test.field)
        test = replace(test, field=field)
        match test:
            case IsNull():
                return test
            case Compare(_, how, value):
                if how not in ("=", "!="):
                    self._check_ordered(field, kinds)
                return Compare(field, how, self._value(field, kinds, value))
            case Among(_, values):
                return _by_kind(field, [self._value(field, kinds, value) for value in values])
            case Between(_, low, high):
                self._check_ordered(field, kinds)
                low, high = (self._value(field, kinds, value) for value in (low, high))
                if kind_of(low) != kind_of(high):
                    raise self._bad(field, "both ends of BETWEEN must have the same type")
                return Between(field, low, high)
            case StartsWith():
                if TEXT not in kinds or field.name == STATUS:
                    raise self._bad(
                        field,
                        f"STARTS WITH cannot be used with {field.name!r}; it needs a text field"
                        " other than status",
                    )
                return test
            case Contains():
                if LIST not in kinds:
                    raise self._bad(field, f"{field.name!r} is not a list; compare it with =")
                return test

    def _check_ordered(self, field: QueryField, kinds: frozenset[AttributeKind]) -> None:
        if kinds <= {BOOL} or field.name == STATUS:
            raise self._bad(field, f"{field.name!r} has no order; compare it with = or !=")

    def _value(self, field: QueryField, kinds: frozenset[AttributeKind], value: Value) -> Value:
        if field.name == STATUS:
            return self._status(field, value)
        if isinstance(value, Now):
            value = Instant(self._now_us + value.offset_us)
        if isinstance(value, str) and TEXT not in kinds and TIME in kinds:
            value = parse_instant(value) or value
        if kind_of(value) in kinds:
            return value
        name = field.name
        if kinds <= {LIST}:
            raise self._bad(field, f"{name!r} is a list; write {name} CONTAINS 'like this'")
        wanted = " or ".join(f"a {_WORDS[kind]}" for kind in sorted(kinds))
        samples = " or ".join(_SAMPLES[kind] for kind in sorted(kinds - {LIST}))
        what = f"{name!r} is {wanted}, written {samples}"
        raise self._bad(field, f"{what}; it cannot be compared with a {_WORDS[kind_of(value)]}")

    def _status(self, field: QueryField, value: Value) -> str:
        for status in self._statuses:
            if isinstance(value, str) and _letters(value) == _letters(status):
                return status
        raise self._bad(field, f"a status is one of {', '.join(self._statuses)}; got {value!r}")


def _letters(status: str) -> str:
    """Normalise the spelling of a status, so that 'timed_out' equals 'TimedOut' and 'timed out'."""
    return "".join(filter(str.isalnum, status.lower())).replace("canceled", "cancelled")


def _by_kind(field: QueryField, values: Sequence[Value]) -> Condition:
    """Split an IN test into one test per kind of value."""
    of_kind: dict[AttributeKind, list[Value]] = {}
    for value in values:
        of_kind.setdefault(kind_of(value), []).append(value)
    tests = tuple(Among(field, tuple(found)) for found in of_kind.values())
    return tests[0] if len(tests) == 1 else AnyOf(tests)


__all__ = ["FIELDS", "GROUPS", "HELD", "Known", "kind_of", "resolve"]
