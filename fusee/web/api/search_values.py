"""Search attributes as a client sends them with a start or a schedule."""

from __future__ import annotations

from datetime import datetime
from typing import TYPE_CHECKING, Annotated, Any

from msgspec import Meta

from fusee.sdk.ops.search import SearchKey
from fusee.web.api.schemas import Input

if TYPE_CHECKING:
    from fusee.sdk.ops.search import SearchChange

Time = Annotated[datetime, Meta(tz=True)]


class TimeValue(Input, frozen=True):
    """A search attribute that is a time. A bare string is always a text."""

    time: Time


Search = Annotated[
    dict[str, str | int | float | bool | list[str] | TimeValue],
    Meta(description="The initial search attributes, by name."),
]


def changes_of(search: Search | None) -> list[SearchChange]:
    """Return the changes that set attributes. The JSON gives each its type. Raises `ValueError`."""
    changes: list[SearchChange] = []
    keys: Any = SearchKey
    for name, given in (search or {}).items():
        value = given.time if isinstance(given, TimeValue) else given
        kind = list[str] if isinstance(value, list) else type(value)
        changes.append(keys[kind](name).set(value))
    return changes
