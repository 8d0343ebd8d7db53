"""Hypothesis strategies for search queries, and a reference evaluator without a database."""

from __future__ import annotations

import operator
from typing import TYPE_CHECKING, Any

from hypothesis import strategies as st

from fusee.base.durations import LATEST_US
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
)
from fusee.search.resolve import FIELDS, kind_of

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from fusee.record.attributes import Attribute

COMPARE: dict[str, Callable[[Any, Any], bool]] = {
    "=": operator.eq,
    "!=": operator.ne,
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
}

names = st.from_regex(r"[A-Za-z_][A-Za-z0-9_]{0,8}", fullmatch=True)
fields = (
    names.filter(lambda name: name.upper() != "NOT")
    .map(lambda name: name.lower() if name.lower() in FIELDS else name)
    .map(QueryField)
)
values = st.one_of(
    st.text(),
    st.integers(-(2**63), 2**63 - 1),
    st.floats(allow_nan=False, allow_infinity=False),
    st.booleans(),
    st.integers(-(10**15), LATEST_US).map(Instant),
    st.integers(-LATEST_US, LATEST_US).map(Now),
)
tests = st.one_of(
    st.builds(Compare, fields, st.sampled_from(list(COMPARE)), values),
    st.builds(Among, fields, st.lists(values, min_size=1, max_size=4).map(tuple)),
    st.builds(Between, fields, values, values),
    st.builds(StartsWith, fields, st.text()),
    st.builds(Contains, fields, st.text()),
    st.builds(IsNull, fields),
)


def joined(inner: st.SearchStrategy[Condition]) -> st.SearchStrategy[Condition]:
    """Conditions made of others."""
    several = st.lists(inner, min_size=2, max_size=4).map(tuple)
    return st.one_of(st.builds(Not, inner), st.builds(All, several), st.builds(AnyOf, several))


def conditions_of(leaves: st.SearchStrategy[Any]) -> st.SearchStrategy[Condition]:
    """Trees over given tests."""
    return st.recursive(leaves, joined, max_leaves=8)


searches = st.builds(
    Search,
    st.none() | conditions_of(tests),
    st.none() | st.builds(Order, fields, st.booleans()),
    st.none() | fields,
)


def matches(condition: Condition | None, row: Mapping[str, Attribute | None]) -> bool:
    """Return whether a run is wanted, by its fields and attributes; values must be resolved."""
    match condition:
        case None:
            return True
        case Not(inner):
            return not matches(inner, row)
        case All(conditions):
            return all(matches(each, row) for each in conditions)
        case AnyOf(conditions):
            return any(matches(each, row) for each in conditions)
        case _:
            found = row.get(condition.field.name)
            return (found is None) if isinstance(condition, IsNull) else _holds(condition, found)


def _holds(test: Any, found: Attribute | None) -> bool:
    if found is None:
        return False

    def compares(how: str, wanted: Any) -> bool:
        if kind_of(wanted) != found.kind:
            return False
        return COMPARE[how](found.value, wanted.at_us if isinstance(wanted, Instant) else wanted)

    match test:
        case Compare(_, how, wanted):
            return compares(how, wanted)
        case Among(_, wanted):
            return any(compares("=", value) for value in wanted)
        case Between(_, low, high):
            return compares(">=", low) and compares("<=", high)
        case StartsWith(_, prefix):
            return isinstance(found.value, str) and found.value.startswith(prefix)
        case Contains(_, item):
            return isinstance(found.value, tuple) and item in found.value
        case _:
            raise AssertionError(test)
