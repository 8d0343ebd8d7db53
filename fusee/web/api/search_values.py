"""Search attributes as a client sends them with a start, a schedule or a search."""

from datetime import datetime
from typing import Annotated, Any

import msgspec
from msgspec import Meta

from fusee.client.match import matching
from fusee.sdk.ops.search import SearchChange, SearchKey
from fusee.web.api.schemas import Input
lazy from fusee.engine.reports.list_types import ListRequest

Time = Annotated[datetime, Meta(tz=True)]


class TimeValue(Input, frozen=True):
    """A search attribute that is a time. A bare string is always a text."""

    time: Time


_Attributes = dict[str, str | int | float | bool | list[str] | TimeValue]
Search = Annotated[_Attributes, Meta(description="The initial search attributes, by name.")]
Match = Annotated[_Attributes, Meta(description="Search attributes that the runs must have.")]


def search_of(query: str, match: Match | str | None) -> ListRequest:
    """Return a query narrowed by `match`, which a URL has as JSON text. Raises `ValueError`."""
    try:
        attributes = msgspec.json.decode(match, type=Match) if isinstance(match, str) else match
    except msgspec.DecodeError as error:
        raise ValueError(
            f'match must be a JSON object of search attributes, such as {{"Total": 5}}: {error}'
        ) from None
    # A cursor and a repeated bulk call need the same query, whatever the order of a client's keys.
    return matching(query, sorted(changes_of(attributes), key=lambda change: change.name))


def changes_of(search: Search | None) -> list[SearchChange]:
    """Return the changes that set attributes. The JSON gives each its type. Raises `ValueError`."""
    changes: list[SearchChange] = []
    keys: Any = SearchKey
    for name, given in (search or {}).items():
        value = given.time if isinstance(given, TimeValue) else given
        kind = list[str] if isinstance(value, list) else type(value)
        changes.append(keys[kind](name).set(value))
    return changes
