"""`RunList`: the result of `engine.runs(...)`, which is fetched page by page during iteration."""

from __future__ import annotations

from typing import TYPE_CHECKING, Self

from fusee.api.requests import Caller, ListRunsRequest
from fusee.engine.reports.list_types import PAGE_RUNS, ListRequest
from fusee.record.attributes import AttributeKind
from fusee.sdk.ops.search import SearchChange

if TYPE_CHECKING:
    from collections.abc import Iterable

    from fusee.engine.reports.describe import RunListRow
    from fusee.search.expressions import Condition


class RunList:
    """The runs that match a query: `async for row in engine.runs("status = 'failed'")`.

    Each item is a `RunListRow`. Each page shows the state at the moment when it is fetched. Runs
    that start during the iteration do not cause other runs to be skipped or repeated.
    """

    def __init__(
        self,
        client: Caller,
        request: ListRequest,
        limit: int | None,
    ) -> None:
        if limit is not None and (type(limit) is not int or limit < 1):
            raise ValueError(f"limit={limit!r}: a whole number of at least 1, or None for all runs")
        self._client = client
        self._request = request
        self._left = limit
        self._rows: list[RunListRow] = []
        self._is_done = False
        self.cursor: str | None = request.cursor
        """After the last row, pass this to `engine.runs` with the same query to continue the list.
        It is None if there are no more runs."""

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> RunListRow:
        if not self._rows and not self._is_done:
            await self._fetch_page()
        if not self._rows:
            raise StopAsyncIteration
        return self._rows.pop()

    async def _fetch_page(self) -> None:
        size = PAGE_RUNS if self._left is None else min(self._left, PAGE_RUNS)
        page = ListRunsRequest(self._request.query, size, self.cursor, self._request.keys)
        found = await self._client.call(page)
        self._rows = found.rows[::-1]
        self.cursor = found.cursor
        if self._left is not None:
            self._left -= len(found.rows)
        self._is_done = found.cursor is None or self._left == 0


def matching(query: str, match: Iterable[SearchChange], cursor: str | None = None) -> ListRequest:
    """Return a request for the runs that match both `query` and `match`. Raises `BadQuery`.

    The values are added to the parsed query, so they need no quoting. Their keys are declared in
    the request, so it is not an error if no run has such a key yet.
    """
    # Late imports (LI-1).
    from fusee.search.expressions import Compare, Contains, Instant, QueryField, narrowed, text_of
    from fusee.search.parser import parse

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
