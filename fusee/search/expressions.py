"""The syntax tree of a query, and its canonical text.

    Search      = [Condition] [ORDER BY field [DESC]] [GROUP BY field]
    Condition   = field = value | field IN (...) | ... | Not | All | AnyOf

Parsing a tree's text gives the same tree, so texts that differ only in spacing or in the case of
keywords are the same query. docs/reference/search.md has the grammar.
"""

from collections.abc import Sequence
from typing import Literal

import msgspec

from fusee.base.durations import instant


class Instant(msgspec.Struct, frozen=True):
    """A point in time, in microseconds since 1970."""

    at_us: int


class Now(msgspec.Struct, frozen=True):
    """The time at which the query is answered, plus `offset_us`."""

    offset_us: int = 0


Value = str | int | float | bool | Instant | Now
Comparison = Literal["=", "!=", "<", "<=", ">", ">="]


class QueryField(msgspec.Struct, frozen=True, eq=False):
    """A field name and its offset in the query. Equality ignores the offset."""

    name: str
    at: int = 0

    def __eq__(self, other: object) -> bool:
        return isinstance(other, QueryField) and other.name == self.name

    def __hash__(self) -> int:
        return hash(self.name)


class Compare(msgspec.Struct, frozen=True):
    """The field has a value, and the comparison `how` with `value` holds."""

    field: QueryField
    how: Comparison
    value: Value


class Among(msgspec.Struct, frozen=True):
    """The field has one of these values."""

    field: QueryField
    values: tuple[Value, ...]


class Between(msgspec.Struct, frozen=True):
    """The field has a value from `low` to `high`, both included."""

    field: QueryField
    low: Value
    high: Value


class StartsWith(msgspec.Struct, frozen=True):
    """The field is a text with this prefix."""

    field: QueryField
    prefix: str


class Contains(msgspec.Struct, frozen=True):
    """The field is a list that contains this text."""

    field: QueryField
    item: str


class IsNull(msgspec.Struct, frozen=True):
    """The field has no value."""

    field: QueryField


class Not(msgspec.Struct, frozen=True):
    """The condition does not hold."""

    condition: Condition


class All(msgspec.Struct, frozen=True):
    """Each of two or more conditions holds."""

    conditions: tuple[Condition, ...]


class AnyOf(msgspec.Struct, frozen=True):
    """One of two or more conditions holds."""

    conditions: tuple[Condition, ...]


Test = Compare | Among | Between | StartsWith | Contains | IsNull
Condition = Test | Not | All | AnyOf


class Order(msgspec.Struct, frozen=True):
    """What a list is sorted by."""

    field: QueryField
    descending: bool = False


class Search(msgspec.Struct, frozen=True):
    """A whole query: a condition, with an order for a list or a grouping for a count."""

    where: Condition | None = None
    order: Order | None = None
    group: QueryField | None = None


def narrowed(search: Search, tests: Sequence[Condition]) -> Search:
    """Return the query with `tests` added to its condition by AND."""
    where = (*tests, *(() if search.where is None else (search.where,)))
    if len(where) < 2:
        return Search(where[0] if where else None, search.order, search.group)
    return Search(All(where), search.order, search.group)


def as_of(search: Search, now_us: int) -> Search:
    """Return the query with every `now` replaced by the fixed time `now_us`."""

    def value(found: Value) -> Value:
        return Instant(now_us + found.offset_us) if isinstance(found, Now) else found

    def condition(found: Condition) -> Condition:
        match found:
            case Not(inner):
                return Not(condition(inner))
            case All(conditions) | AnyOf(conditions):
                return type(found)(tuple(map(condition, conditions)))
            case Compare(field, how, one):
                return Compare(field, how, value(one))
            case Among(field, values):
                return Among(field, tuple(map(value, values)))
            case Between(field, low, high):
                return Between(field, value(low), value(high))
            case _:
                return found

    where = None if search.where is None else condition(search.where)
    return Search(where, search.order, search.group)


def text_of(search: Search) -> str:
    """Return the text of a query, which parses to an equal one."""
    parts: list[str] = []
    if search.where is not None:
        parts.append(_condition(search.where, inside=None))
    if search.order is not None:
        parts.append(f"ORDER BY {search.order.field.name}{' DESC' * search.order.descending}")
    if search.group is not None:
        parts.append(f"GROUP BY {search.group.name}")
    return " ".join(parts)


def _condition(condition: Condition, inside: type[Condition] | None) -> str:
    match condition:
        case Not(inner):
            return f"NOT {_condition(inner, Not)}"
        case All(conditions):
            text = " AND ".join(_condition(each, All) for each in conditions)
            return text if inside in (None, AnyOf) else f"({text})"
        case AnyOf(conditions):
            text = " OR ".join(_condition(each, AnyOf) for each in conditions)
            return text if inside is None else f"({text})"
        case _:
            return f"{condition.field.name} {_test(condition)}"


def _test(test: Test) -> str:
    match test:
        case Compare(_, how, value):
            return f"{how} {_value(value)}"
        case Among(_, values):
            return f"IN ({', '.join(map(_value, values))})"
        case Between(_, low, high):
            return f"BETWEEN {_value(low)} AND {_value(high)}"
        case StartsWith(_, prefix):
            return f"STARTS WITH {_value(prefix)}"
        case Contains(_, item):
            return f"CONTAINS {_value(item)}"
        case IsNull():
            return "IS NULL"


def _value(value: Value) -> str:
    match value:
        case str():
            return "'" + value.replace("'", "''") + "'"
        case bool():
            return "true" if value else "false"
        case Instant(at_us):
            return instant(at_us).isoformat()
        case Now(offset_us):
            return f"now {'-' if offset_us < 0 else '+'} {abs(offset_us)}us" if offset_us else "now"
        case _:
            return repr(value)
