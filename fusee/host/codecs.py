"""The codecs of the program's values, which stay JSON text, so that a number keeps its digits.

In the host, such a value is a `Raw` in the form that the program reads and writes. Its payload is
the same text, unless the value has the key of a tag.
"""

import re
import sys
from collections.abc import Collection
from functools import lru_cache
from typing import Any

import msgspec
from msgspec import Raw

from fusee.api.plain_values import TAG_KEYS, without_tags
from fusee.base.limits import HEARTBEAT_DETAILS_BYTES_MAX, ITEM_BYTES_MAX, PAYLOAD_BYTES_MAX
from fusee.host import zones
from fusee.sdk.messages import Query, Signal, Update
from fusee.sdk.streams import Stream
from fusee.values.codec.exact import MARK, escaped, may_have_tag, parse_with_digits
from fusee.values.codec.payload import Codec, codec_for, encode_error, too_large
from fusee.values.codec.tags import ANY
lazy from fusee.values.codec.plan import JsonSource

NULL = Raw(b"null")
_NULLS = (b"", b"null")
_NAMES_MAX = 1024
"""For how many names of each kind the codecs are kept."""
_ANY = codec_for(Any, where="the value", limit=sys.maxsize)
_DIGITS = bytes.maketrans(b"123456789E+", b"000000000e0")
_LARGE_EXPONENT = re.compile(rb"e000(?<=0e000)0*\s*(?:[,\]}]|\Z)")
_SMALL_BYTES = 200
"""A shorter text can have neither too many digits nor too many levels."""
_UNUSUAL = re.compile(rb"[$\x80-\xff]|[eE]\+?\d{3}")
_MANY_DIGITS = b"0" * _SMALL_BYTES
_BRACKETS = bytes.maketrans(b"{}", b"[]")
_NO_BRACKETS = bytes(set(range(256)) - set(b"[]{}"))
_SHALLOW = 32
_SPACED = re.compile(rb" (?<=[,:] )")  # A pattern that begins with one byte is found sooner.
_SAMPLE_BYTES = 256
"""A program that writes white space does so from the start. Later spaces are stored."""
_DOLLAR, _SPACE, _RETURN = b"$ \r"
"""The search for a single byte is the fastest."""
_TAG_KEY = re.compile(rb'"\$fusee"\s*:')
_ANY_TAG_KEY = re.compile(rb'"\$(?:fusee|js)"\s*:')


def _has_huge_number(data: bytes) -> bool:
    digits = data.translate(_DIGITS)
    return _LARGE_EXPONENT.search(digits) is not None or _MANY_DIGITS in digits


def _without_strings(data: bytes) -> bytes:
    return b"".join(data.replace(b"\\\\", b"").replace(b'\\"', b"").split(b'"')[::2])


def _is_surely_readable(data: bytes) -> bool:
    """Return whether valid JSON has no huge number and no deep nesting. This does not parse it."""
    if not data.isascii():
        try:
            data.decode()
        except UnicodeError:
            return False
    if _has_huge_number(data) and _has_huge_number(_without_strings(data)):
        return False
    brackets = data.translate(_BRACKETS, _NO_BRACKETS)
    for _ in range(_SHALLOW):
        if len(brackets) <= _SHALLOW:
            return True
        brackets = brackets.replace(b"[]", b"")
    return False


class RawCodec(Codec):
    """Converts between a payload and a value of the program's. It takes only checked values."""

    __slots__ = ("_has_zones", "_is_plain", "_limit", "has_schema")

    def __init__(self, where: str, limit: int, *, is_plain: bool, has_zones: bool) -> None:
        """With `is_plain`, the program has no tags, except that of `zones` with `has_zones`."""
        super().__init__(Any, ANY, where, limit)
        self._is_plain, self._has_zones, self._limit = is_plain, has_zones, limit
        self.encode, self.roundtrip = self._encode, self._roundtrip
        self.decode = self.decode_stored = self._decode
        self.snapshot = self._snapshot
        self.has_schema = False
        """Whether `decode` has the program check each value."""

    @property
    def is_unchecked(self) -> bool:
        """See `Codec.is_unchecked`."""
        return not self.has_schema

    def has_tag_key(self, data: bytes) -> bool:
        """Return whether a payload and the program's value may differ."""
        pattern = _ANY_TAG_KEY if self._is_plain else _TAG_KEY
        return _DOLLAR in data and pattern.search(data) is not None

    def decode_from(self, source: JsonSource, data: bytes) -> Raw:
        """See `Codec.decode_from`. No source has further checks."""
        return self._decode(data)

    def plain(self, data: bytes) -> bytes:
        """Return JSON that has payloads in it, as a program with `plain_values` gets it."""
        if self._has_zones:
            data = zones.for_program(data)
        return without_tags(data) if self.has_tag_key(data) else data

    def _decode(self, payload: bytes | memoryview) -> Raw:
        data = payload if type(payload) is bytes else bytes(payload)
        if _DOLLAR not in data or not self.has_tag_key(data):
            return Raw(data) if data else NULL
        if self._is_plain:
            return Raw(self.plain(data))
        return Raw(_ANY.encode(_ANY.decode(data)) or b"null")

    def _encode(self, value: Any) -> bytes:
        if type(value) is not Raw:
            return _ANY.encode(value)  # None, or the absent input, which it refuses.
        data = bytes(value)
        if _DOLLAR in data and self.has_tag_key(data):
            data = self._rewritten(data)
        elif _RETURN in data or (_SPACE in data and _SPACED.search(data, 0, _SAMPLE_BYTES)):
            data = msgspec.json.format(data, indent=-1)
        if self._has_zones and _DOLLAR in data:
            data = zones.for_storage(data)
        if len(data) > self._limit:
            raise too_large(len(data), self._limit, self.where)
        return b"" if data == b"null" else data

    def _rewritten(self, data: bytes) -> bytes:
        if not self._is_plain:
            return _ANY.encode(_ANY.decode(data))
        try:
            return msgspec.json.encode(escaped(parse_with_digits(data), TAG_KEYS))
        except RecursionError as error:
            raise encode_error(error, self.where) from None

    def _roundtrip(self, value: Any) -> tuple[bytes, Raw]:
        if type(value) is Raw:
            payload = bytes(value)
            is_spaced = _SPACE in payload and _SPACED.search(payload, 0, _SAMPLE_BYTES)
            if not (is_spaced or _DOLLAR in payload or _RETURN in payload):
                if payload in _NULLS:
                    return b"", NULL
                if len(payload) <= self._limit:
                    return payload, Raw(payload)
        payload = self._encode(value)
        return payload, self._decode(payload)

    def _snapshot(self, value: Any, copies: bool = True) -> tuple[bytes, Raw] | None:
        if type(value) is not Raw:
            return None
        payload, copied = self._roundtrip(value)
        return payload or b"null", copied


class Codecs:
    """The codecs of one program, and the signals, queries, updates and streams that use them."""

    def __init__(self, *, is_plain: bool, has_zones: bool = False) -> None:
        self.is_plain = is_plain
        """Whether the program has chosen the feature `plain_values`."""
        self.has_zones = is_plain and has_zones
        """Whether it has also chosen `zones`."""
        self.value = self.codec("the value")
        self.details = self.codec("the details of a heartbeat", HEARTBEAT_DETAILS_BYTES_MAX)
        self.item = self.codec("an item of a stream", ITEM_BYTES_MAX)
        self.signal = lru_cache(_NAMES_MAX)(self._signal)
        self.query = lru_cache(_NAMES_MAX)(self._query)
        self.update = lru_cache(_NAMES_MAX)(self._update)
        self.stream = lru_cache(_NAMES_MAX)(self._stream)

    @classmethod
    def of(cls, features: Collection[str]) -> Codecs:
        """Return the codecs for the features that a program has chosen."""
        return cls(is_plain="plain_values" in features, has_zones="zones" in features)

    def codec(self, where: str, limit: int = PAYLOAD_BYTES_MAX) -> RawCodec:
        """Return a new codec. `where` names its value in errors."""
        return RawCodec(where, limit, is_plain=self.is_plain, has_zones=self.has_zones)

    def checked(self, value: Raw) -> Raw:
        """Return a value that the program has sent, or raise `DecodeError` or `EncodeError`.

        The engine's reports could not read `1e400`, a tag that is none, or very deep nesting.
        """
        data = bytes(value)
        if len(data) < _SMALL_BYTES and not _UNUSUAL.search(data):
            return value
        if may_have_tag(data) or not _is_surely_readable(data):
            # No decoder looks for a tag in a text without this mark.
            _ANY.encode(_ANY.decode(data.replace(MARK, b'""') if self.is_plain else data))
        return value

    def report(self, data: bytes) -> bytes:
        """Return JSON that has payloads in it, as the program gets it."""
        return self.value.plain(data) if self.is_plain else data

    def _signal(self, name: str) -> Signal[Any]:
        signal = Signal[Any](name)
        signal.codec = self.codec(f"signal '{name}'")
        return signal

    def _query(self, name: str) -> Query[Any, Any]:
        query, codec = Query[Any, Any](name), self.codec(f"query '{name}'")
        query.codecs = codec, codec
        return query

    def _update(self, name: str) -> Update[Any, Any]:
        update, where = Update[Any, Any](name), f"update '{name}'"
        update.codecs = self.codec(where), self.codec(f"result of {where}")
        return update

    def _stream(self, name: str) -> Stream[Any]:
        stream = Stream[Any](name)
        stream.codec = self.codec(f"item of stream '{name}'", ITEM_BYTES_MAX)
        return stream
