"""What the search form of the list selects, and the query that it stands for."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace

from fusee.base.errors import BadQuery
from fusee.engine.projection.summary import OpenState
from fusee.search.instants import parse_instant
from fusee.search.parser import parse
from fusee.web.ui.formats import equals, link

PERIODS = {
    "15m": "15 minutes",
    "1h": "hour",
    "24h": "24 hours",
    "7d": "7 days",
    "30d": "30 days",
}
"""The periods that the form offers, as durations of the query language and in words."""


@dataclass(frozen=True)
class RunFilter:
    """The parameters of the list's URL, by their names. An empty one selects every run."""

    q: str = ""
    """The text of the search field: an ID, the beginning of one, a query, or a part of an error."""
    query: str = ""
    """A text that is a query even if it is also an ID. It replaces `q`."""
    workflow: str = ""
    state: str = ""
    """A status, or a state of open runs."""
    held: str = ""
    since: str = ""
    """A key of `PERIODS`."""
    after: str = ""
    before: str = ""

    @classmethod
    def of(cls, given: Mapping[str, str]) -> RunFilter:
        """Return the filter that a request names. `status` is another name for `state`."""
        found = cls(**{name: given.get(name, "") for name in cls.__dataclass_fields__})
        return replace(
            found,
            q="" if found.query or found.q.isspace() else found.q,
            state=found.state or given.get("status", ""),
        )

    @property
    def is_empty(self) -> bool:
        """Whether it selects every run."""
        return self == RunFilter()

    def link(self, **changes: object) -> str:
        """Return the URL of the list with this filter, and with some parameters changed."""
        return link("", **{**vars(self), **changes})

    def scope(self) -> list[str]:
        """Return the conditions on the workflow and the start time. Raises `BadQuery`."""
        conditions = [equals("workflow", self.workflow)] if self.workflow else []
        if self.since:
            if self.since not in PERIODS:
                raise BadQuery(f"since={self.since[:40]!r}: choose one of {', '.join(PERIODS)}")
            conditions.append(f"started >= now - {self.since}")
        for how, text in ((">=", self.after.strip()), ("<", self.before.strip())):
            if not text:
                continue
            if parse_instant(text) is None:
                raise BadQuery(f"{text[:40]!r} is not a time; write it like 2026-06-02 14:00")
            conditions.append(f"started {how} '{text}'")
        return conditions

    def selection(self) -> list[str]:
        """Return the conditions on the state."""
        conditions = [equals("held", self.held)] if self.held else []
        if self.state == OpenState.HELD:  # Every release knows this form.
            conditions.append("held IS NOT NULL")
        elif self.state:
            field = "run.state" if self.state in tuple(OpenState) else "status"
            conditions.append(equals(field, self.state))
        return conditions


def narrowed(query: str, conditions: list[str]) -> str:
    """Add conditions to a query, in front of its `ORDER BY`. Raises `BadQuery`."""
    search, added = parse(query), " AND ".join(conditions)
    if not added or search.group is not None:
        return query
    if search.where is None:
        return f"{added} {query}".rstrip()
    end = len(query)
    if search.order is not None:
        *_, last = re.finditer(r"\bORDER\s+BY\b", query, re.IGNORECASE)
        end = last.start()
    return f"({query[:end].strip()}) AND {added} {query[end:]}".rstrip()
