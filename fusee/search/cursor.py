"""Where a list goes on: a text that stands for the last row told, and for the question itself.

A cursor holds the place of that row in the order of its list, not a count of rows, so runs that
begin or end meanwhile move nothing. It holds the time of the first answer too: `now` in a query
means the same on every page.
"""

from __future__ import annotations

from base64 import urlsafe_b64decode, urlsafe_b64encode
from typing import TYPE_CHECKING, Annotated

import msgspec

from fusee.base.checksum import hash128
from fusee.base.durations import LATEST_US
from fusee.base.errors import BadQuery
from fusee.record.attributes import AttributeKind
from fusee.search.expressions import text_of

if TYPE_CHECKING:
    from fusee.search.expressions import Search

_Whole = Annotated[int, msgspec.Meta(le=2**63 - 1)]
"""A cursor comes from outside, and may hold a larger number than SQLite takes."""


class Cursor(msgspec.Struct, frozen=True, array_like=True):
    """Behind which row a list goes on. `value` is what the list is sorted by, None for no value.

    `keys` are the attributes that the query names, with their kinds: the last run that had one may
    be gone meanwhile, which is no mistake in the query.
    """

    query_hash: bytes
    now_us: Annotated[int, msgspec.Meta(ge=0, le=LATEST_US)]
    number: _Whole
    value: str | _Whole | float | None = None
    keys: dict[str, AttributeKind] = {}


_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(Cursor).decode


def hash_of(search: Search) -> bytes:
    """Return what tells cursors of different queries apart."""
    return hash128(text_of(search).encode())[:8]


def cursor_text(cursor: Cursor) -> str:
    """Return a cursor as a text that fits into an address."""
    return urlsafe_b64encode(_encode(cursor)).rstrip(b"=").decode()


def read_cursor(text: str, search: Search) -> Cursor:
    """Return the cursor of a text. Raises `BadQuery` for one of another query."""
    try:
        cursor = _decode(urlsafe_b64decode(text + "=" * (-len(text) % 4)))
    except (ValueError, msgspec.MsgspecError):
        raise BadQuery(f"{text[:40]!r} is no cursor; pass one that a list has returned") from None
    if cursor.query_hash != hash_of(search):
        raise BadQuery(
            "this cursor belongs to another query; a list goes on with the query it began with"
        )
    return cursor
