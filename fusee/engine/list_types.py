"""What is asked of the run store about many runs, and what it answers. Language: fusee/search/."""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from fusee.engine.describe import RunListRow

PAGE_RUNS = 100
"""How many runs a list asks for at a time."""

Held = Mapping[tuple[str, int], str]
"""Why runs cannot move, by ID and ordinal. Only an engine knows."""
NO_CODE = "no-code"
"""Why a run is held whose workflow is not registered in its version."""


class ListRequest(msgspec.Struct, frozen=True):
    """One page of a list; `cursor` says behind which row it begins.

    `keys` are attributes that whoever asks has declared, with their kinds: no run need have them.
    """

    query: str = ""
    limit: int = PAGE_RUNS
    cursor: str | None = None
    keys: dict[str, int] = {}


class RunPage(msgspec.Struct, frozen=True):
    """The page, and the cursor with which the list goes on; None where it ends."""

    rows: list[RunListRow]
    cursor: str | None = None


class RunCount(msgspec.Struct, frozen=True):
    """How many runs there are, and how many of each group where the query has `GROUP BY`."""

    total: int
    groups: dict[str | None, int] = {}
    """By status, workflow, version, or why runs are held: None for those that are not."""
