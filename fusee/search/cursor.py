"""Encode the position in a list as an opaque cursor, which also identifies the query.

A cursor holds the sort key of the last row instead of a row count, so runs that start or end
meanwhile do not shift the pages. It also holds the time of the first page, so that `now` means the
same on every page.
"""

from typing import Annotated

import msgspec

from fusee.base.base64_text import decode_base64, encode_base64
from fusee.base.checksum import hash128
from fusee.base.durations import LATEST_US
from fusee.base.errors import BadQuery
from fusee.record.attributes import AttributeKind
from fusee.search.expressions import Search, text_of

_Whole = Annotated[int, msgspec.Meta(le=2**63 - 1)]
"""A cursor is untrusted input, and may hold a larger number than SQLite accepts."""


class Cursor(msgspec.Struct, frozen=True, array_like=True):
    """The row after which a list continues. `value` is that row's sort value, if it has one.

    `keys` are the attributes that the query names, with their kinds. They keep the query valid
    after the last run with such an attribute is deleted.
    """

    query_hash: bytes
    now_us: Annotated[int, msgspec.Meta(ge=0, le=LATEST_US)]
    number: _Whole
    value: str | _Whole | float | None = None
    keys: dict[str, AttributeKind] = {}


_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(Cursor).decode


def hash_of(search: Search) -> bytes:
    """Return a short hash that identifies a query in its cursors."""
    return hash128(text_of(search).encode())[:8]


def cursor_text(cursor: Cursor) -> str:
    """Encode a cursor as URL-safe text."""
    return encode_base64(_encode(cursor))


def read_cursor(text: str, search: Search) -> Cursor:
    """Decode a cursor. Raises `BadQuery` if it is malformed or belongs to another query."""
    try:
        cursor = _decode(decode_base64(text))
    except ValueError, msgspec.MsgspecError:
        raise BadQuery(
            f"{text[:40]!r} is not a cursor; pass one that a list has returned"
        ) from None
    if cursor.query_hash != hash_of(search):
        raise BadQuery("this cursor belongs to another query; use the query of the first page")
    return cursor
