"""Decode the files that people edit, however their editor has saved them."""

import codecs

from fusee.base.patterns import lazy_pattern

_LINE_END = lazy_pattern("\r\n|[\r\n\N{LINE SEPARATOR}\N{PARAGRAPH SEPARATOR}]")
_CONTROL = lazy_pattern(r"[\x00-\x08\x0a-\x1f\x7f-\x9f]")


def decode_text(data: bytes, errors: str = "strict") -> str:
    """Decode UTF-8, or the UTF-16 that Windows PowerShell writes, without a byte order mark.

    Line ends stay as they are. Raises `UnicodeDecodeError`, unless `errors` names another handling.
    """
    is_utf16 = data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    return data.decode("utf-16" if is_utf16 else "utf-8-sig", errors)


def stripped_lines(text: str) -> list[str]:
    """Return the stripped lines of a text. Only CR and LF are control characters that end one."""
    return [stripped(line) for line in _LINE_END.split(text)]


def has_control_characters(line: str) -> bool:
    """Return whether a line has a control character other than a tab."""
    return _CONTROL.search(line) is not None


def stripped(line: str) -> str:
    """Return a line without white space around it, and without a byte order mark.

    A line after the first has such a mark where files were joined.
    """
    return line.removeprefix("\N{BYTE ORDER MARK}").strip()
