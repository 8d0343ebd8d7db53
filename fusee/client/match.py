"""Narrow a query to the runs whose search attributes have exact values."""

from collections.abc import Iterable

from fusee.engine.reports.list_types import ListRequest
from fusee.record.attributes import AttributeKind
from fusee.sdk.ops.search import SearchChange
lazy from fusee.search.expressions import (
    Compare,
    Condition,
    Contains,
    Instant,
    QueryField,
    narrowed,
    text_of,
)
lazy from fusee.search.parser import parse


def matching(query: str, match: Iterable[SearchChange], cursor: str | None = None) -> ListRequest:
    """Return a request for the runs that match both `query` and `match`. Raises `BadQuery`.

    The values are added to the parsed query, so they need no quoting. Their keys are declared in
    the request, so it is not an error if no run has such a key yet.
    """
    if not isinstance(query, str):  # pyright: ignore[reportUnnecessaryIsInstance]
        raise TypeError(f"query={query!r}: pass a text, or leave it out for all runs")
    if not isinstance(cursor, str | None):  # pyright: ignore[reportUnnecessaryIsInstance]
        raise TypeError(f"cursor={cursor!r}: pass the `cursor` of an earlier list")
    tests: list[Condition] = []
    keys: dict[str, int] = {}
    for change in match:
        if not isinstance(change, SearchChange):  # pyright: ignore[reportUnnecessaryIsInstance]
            raise TypeError(f"match takes values of search keys, [key.set(value)], not {change!r}")
        name, attribute = change.name, change.attribute
        if attribute is None:
            raise ValueError(f"match takes values, key.set(...); for none write '{name} IS NULL'")
        if attribute.value == ():
            raise ValueError(
                f"match has an empty list for '{name}', which every run would pass; leave it out"
                f" for all runs, or write '{name} IS NULL' for those without items"
            )
        keys[name] = attribute.kind
        field, value = QueryField(name), attribute.value
        if isinstance(value, tuple):
            tests += [Contains(field, item) for item in value]
        elif attribute.kind == AttributeKind.TIME:
            tests.append(Compare(field, "=", Instant(int(value))))
        else:
            tests.append(Compare(field, "=", value))
    return ListRequest(
        text_of(narrowed(parse(query), tests)) if tests else query, cursor=cursor, keys=keys
    )
