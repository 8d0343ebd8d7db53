"""Parse JSON arguments from the command line."""

import ast
import json
import os
import shlex
import sys
import warnings
from typing import Any

import click
import msgspec

from fusee.base.errors import EncodeError
from fusee.base.limits import PAYLOAD_BYTES_MAX
from fusee.base.text import decode_text
from fusee.values.codec.payload import codec_for

_TOO_DEEP = "its arrays and objects are nested too deeply to be encoded; flatten it"
_SHOWN_MAX = 500
"""Up to this length, an error shows how the text is spelled in JSON."""
_JSON_CONSTANTS = {"true": True, "false": False, "null": None, "none": None}
_STRAIGHT_QUOTES = str.maketrans("“”„‘’", '"""\'\'')


def payload_of(value: str | None) -> bytes:
    """Return the payload of a JSON argument: the same bytes as the value sent from Python.

    The argument is a JSON text, `@FILE`, or `-` for standard input.
    """
    if value is None:
        return b""
    text = _text_of(value)
    try:
        parsed = msgspec.json.decode(text)
    except (msgspec.DecodeError, UnicodeError) as error:
        raise _refusal(f"{text[:60]!r} is not JSON ({error}); {_advice(text.strip())}") from None
    except RecursionError:
        raise _refusal(_TOO_DEEP) from None
    try:
        return codec_for(Any, where="the value").encode(parsed)
    except EncodeError as error:
        if isinstance(error.__cause__, RecursionError):
            raise _refusal(_TOO_DEEP) from None
        raise


def _refusal(problem: str) -> click.BadParameter:
    return click.BadParameter(problem, param_hint="JSON")


def _check_size(size: int) -> None:
    if size > PAYLOAD_BYTES_MAX:
        raise _refusal(
            f"it is over the limit of {PAYLOAD_BYTES_MAX} bytes; send a reference to the data"
        )


def _text_of(value: str) -> str:
    if value in ("-", "@-"):
        return _decoded(sys.stdin.buffer.read(PAYLOAD_BYTES_MAX + 1), "standard input")
    if value.startswith("@"):
        path = os.path.expanduser(value[1:])  # A shell does not expand `~` behind `@`.
        try:
            with open(path, "rb") as file:
                return _decoded(file.read(PAYLOAD_BYTES_MAX + 1), f"the file {path!r}")
        except OSError as error:
            raise _refusal(
                f"cannot read the file {path!r}: {error.strerror}; a string that begins with @ is"
                " written '\"@like this\"'"
            ) from None
    _check_size(len(value))
    return value.removeprefix("\N{BYTE ORDER MARK}")  # As from "$(cat FILE)".


def _decoded(data: bytes, source: str) -> str:
    _check_size(len(data))
    try:
        text = decode_text(data)
    except UnicodeDecodeError as error:
        raise _refusal(f"{source} is not UTF-8 at byte {error.start}; save it as UTF-8") from None
    if not text.strip():
        raise _refusal(f"{source} is empty; write null, or leave the argument out")
    return text


def _advice(text: str) -> str:
    """Suggest how to write `text` as JSON. The suggestion is only shown, never sent."""
    if len(text) <= _SHOWN_MAX:
        for candidate in (text, text.translate(_STRAIGHT_QUOTES)):
            if spelling := _json_of_python(candidate):
                return f"in JSON it is written {shlex.quote(spelling)}"
        if os.path.isfile(text):
            return f"to read that file, write {shlex.quote('@' + text)}"
    if text.startswith(("{", "[")):
        return 'keys and strings take double quotes, as in \'{"a": [true, null, "text"]}\''
    return "a string is written '\"like this\"'"


class _JsonConstants(ast.NodeTransformer):
    """Lets a Python literal contain `true`, `false` and `null`, in any case."""

    def visit_Name(self, node: ast.Name) -> ast.expr:
        name = node.id.lower()
        return ast.Constant(_JSON_CONSTANTS[name]) if name in _JSON_CONSTANTS else node


def _json_of_python(text: str) -> str | None:
    """Convert a Python literal to JSON. Return None if `text` is not one that JSON can hold."""
    try:
        with warnings.catch_warnings(action="ignore"):  # About unknown escapes in strings.
            tree = ast.parse(text, mode="eval")
        value = ast.literal_eval(_JsonConstants().visit(tree))
        spelling = json.dumps(value, allow_nan=False, ensure_ascii=False)
    except SyntaxError, ValueError, TypeError, RecursionError, MemoryError:
        return None
    return spelling if spelling.isprintable() else json.dumps(value)
