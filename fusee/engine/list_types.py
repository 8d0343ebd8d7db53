"""Requests and results for listing and counting runs. `fusee.search` has the query language."""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from fusee.engine.describe import RunListRow

PAGE_RUNS = 100
"""The default number of runs in one page of a list."""

HoldReasons = Mapping[tuple[str, int], str]
"""The reason why each held run is held, by ID and ordinal. Only a live engine knows this."""
NO_CODE = "no-code"
"""The reason for holding a run whose workflow version is not registered."""


class ListRequest(msgspec.Struct, frozen=True):
    """A request for one page of runs. The page begins after `cursor`.

    `keys` are the search attributes that the caller has declared, with their kinds. The query may
    use them even if no run has them.
    """

    query: str = ""
    limit: int = PAGE_RUNS
    cursor: str | None = None
    keys: dict[str, int] = {}


class RunPage(msgspec.Struct, frozen=True):
    """One page of runs. `cursor` requests the next page, and is None on the last one."""

    rows: list[RunListRow]
    cursor: str | None = None


class RunCount(msgspec.Struct, frozen=True):
    """The number of matching runs, also by group if the query has `GROUP BY`."""

    total: int
    groups: dict[str | None, int] = {}
    """Counts by status, workflow, version or hold reason. The key None counts runs that are not
    held.
    """
