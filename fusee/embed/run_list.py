"""`RunList`: the result of `engine.runs(...)`, which is fetched page by page during iteration."""

from typing import Self

from fusee.api.requests import Caller, ListRunsRequest
from fusee.engine.reports.list_types import PAGE_RUNS, ListRequest
lazy from fusee.engine.reports.describe import RunListRow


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
