"""Replace the tags of Python and of TypeScript by plain JSON, for a reader without them."""

import re
from collections.abc import Callable
from contextlib import suppress
from typing import Any, cast

import msgspec
from msgspec import Raw

from fusee.base.errors import DecodeError
from fusee.values.codec.exact import KEY, parse_with_digits
from fusee.values.codec.js_tags import for_python

_JS_KEY = "$js"
TAG_KEYS = (KEY, _JS_KEY)
_UNDEFINED = {_JS_KEY: ["undefined"]}
_TAG_START = re.compile(rb'\{"\$(?:js|fusee)":\[')
_INTEGER = re.compile(r"-?(?:0|[1-9][0-9]*)")


def without_tags(data: bytes) -> bytes:
    """Return a JSON text in which each tag is replaced by its plain form."""
    return msgspec.json.encode(_plain(parse_with_digits(data)))


def plain_if_tagged(data: bytes) -> bytes:
    """Like `without_tags`, but return any payload as it is if it has no tag or is no JSON."""
    if _TAG_START.search(data):
        with suppress(msgspec.DecodeError, RecursionError):  # Its reader reports that.
            return without_tags(data)
    return data


def read_or_untag[T](read: Callable[[bytes], T], data: bytes) -> T:
    """Read a payload. If its type refuses TypeScript's tags, read their plain forms instead.

    The tags come first, because Python code that takes a dict may be reading them itself.
    Only TypeScript has the converters of classes, so Python always gets the form that they store.
    """
    if b'{"$js":["class",' in data:
        data = for_python(data)
    try:
        return read(data)
    except DecodeError:
        if b'{"$js":' not in data:
            raise
    return read(without_tags(data))


def _plain(tree: Any) -> Any:
    if type(tree) is list:
        return [_plain(item) for item in cast("list[Any]", tree)]
    if type(tree) is not dict:
        return tree
    members = cast("dict[str, Any]", tree)
    if len(members) != 1:
        return _object_of(members)
    tag: Any = members.get(KEY)
    match tag:
        case ["dict", dict()]:
            return _object_of(tag[1])
        case ["object", _, _]:
            return _plain(tag[2])
        case [str(), _] | ["exact", _, _]:
            return _plain(tag[1])
        case _:
            return _from_typescript(members)


def _from_typescript(members: dict[str, Any]) -> Any:
    tag: Any = members.get(_JS_KEY)
    match tag:
        case ["undefined"]:
            return None
        case ["bigint" | "number", str() as digits] if _INTEGER.fullmatch(digits):
            return Raw(digits)
        case ["class", str(), _] | ["number", "NaN" | "Infinity" | "-Infinity"]:
            return _plain(tag[-1])
        case ["map" | "object", list()] if all(map(_is_member, tag[1])):
            return _object_of(dict(tag[1]))
        case ["date" | "bytes" | "buffer", str()] | ["set" | "map", list()]:
            return _plain(tag[1])
        case _:
            return _object_of(members)


def _is_member(entry: Any) -> bool:
    match entry:
        case [str(), _]:
            return True
        case _:
            return False


def _object_of(members: dict[str, Any]) -> dict[str, Any]:
    return {key: _plain(item) for key, item in members.items() if item != _UNDEFINED}
