r"""The little of HTTP that the health port speaks: one request without a body. Pure.

Whatever else comes is refused with its code. Nothing is guessed, so there is no way to make this
port and a proxy in front of it read the same bytes as different requests.
"""

from __future__ import annotations

import re
from http import HTTPStatus
from typing import TYPE_CHECKING

import msgspec

from fusee.admin.health.pages import METHODS, WRONG_METHOD

if TYPE_CHECKING:
    from fusee.admin.health.pages import Page

HEAD_BYTES_MAX = 8 * 1024
HEAD_END = b"\r\n\r\n"
_REQUEST = re.compile(rb"([A-Z]+) /([!-~]*) HTTP/1\.[01]")
_HEADER = re.compile(rb"([!#$%&'*+.^_`|~0-9A-Za-z-]+):[\t ]*([\t -~\x80-\xff]*)")


class BadHead(Exception):
    """A request that is not answered."""

    def __init__(self, code: int, text: str) -> None:
        super().__init__(text)
        self.code = code


class HttpRequest(msgspec.Struct, frozen=True):
    """What is asked: a path without its first slash, and the query behind it."""

    is_head: bool
    name: str
    query: str


def read_head(head: bytes) -> HttpRequest:
    """Return the request of a head, `HEAD_END` included. Raises `BadHead`."""
    first, *lines = head.removesuffix(HEAD_END).split(b"\r\n")
    request = _REQUEST.fullmatch(first)
    if request is None:
        raise BadHead(400, "that is no request of HTTP/1.0 or 1.1")
    for line in lines:
        header = _HEADER.fullmatch(line)
        if header is None:
            raise BadHead(400, "a header is malformed")
        name, value = header[1].lower(), header[2].strip()
        if name == b"transfer-encoding" or (name == b"content-length" and value != b"0"):
            raise BadHead(400, "requests have no body here")
    if request[1].decode("ascii") not in METHODS:
        raise BadHead(405, WRONG_METHOD)
    name, _, query = request[2].decode("ascii").partition("?")
    return HttpRequest(request[1] == b"HEAD", name, query)


def write_answer(page: Page, *, is_head: bool = False) -> bytes:
    """Return the bytes of an answer, after which the connection ends."""
    lines = [b"HTTP/1.1 %d %s" % (page.code, HTTPStatus(page.code).phrase.encode())]
    lines += [name + b": " + value for name, value in page.headers()]
    lines.append(b"connection: close")
    return b"\r\n".join(lines) + HEAD_END + (b"" if is_head else page.body)
