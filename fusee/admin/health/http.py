"""The subset of HTTP that the health port speaks: one request without a body. Does no I/O.

Anything else is refused with an error status. The parser never guesses, so this port and a proxy in
front of it cannot read the same bytes as different requests.
"""

import re
from http import HTTPStatus

import msgspec

from fusee.admin.health.pages import METHODS, WRONG_METHOD, Page

HEAD_BYTES_MAX = 8 * 1024
HEAD_END = b"\r\n\r\n"
_REQUEST = re.compile(rb"([A-Z]+) /([!-~]*) HTTP/1\.[01]")
_HEADER = re.compile(rb"([!#$%&'*+.^_`|~0-9A-Za-z-]+):[\t ]*([\t -~\x80-\xff]*)")


class BadHead(Exception):
    """A request that is refused with the HTTP status `code`."""

    def __init__(self, code: int, text: str) -> None:
        super().__init__(text)
        self.code = code


class HttpRequest(msgspec.Struct, frozen=True):
    """A parsed request: the path without its leading slash, and the query string."""

    is_head: bool
    name: str
    query: str


def read_head(head: bytes) -> HttpRequest:
    """Parse a request line and its headers, including `HEAD_END`. Raises `BadHead`."""
    first, *lines = head.removesuffix(HEAD_END).split(b"\r\n")
    request = _REQUEST.fullmatch(first)
    if request is None:
        raise BadHead(400, "this is not an HTTP/1.0 or HTTP/1.1 request")
    for line in lines:
        header = _HEADER.fullmatch(line)
        if header is None:
            raise BadHead(400, "a header is malformed")
        name, value = header[1].lower(), header[2].strip()
        if name == b"transfer-encoding" or (name == b"content-length" and value != b"0"):
            raise BadHead(400, "a request must not have a body")
    if request[1].decode("ascii") not in METHODS:
        raise BadHead(405, WRONG_METHOD)
    name, _, query = request[2].decode("ascii").partition("?")
    return HttpRequest(request[1] == b"HEAD", name, query)


def write_answer(page: Page, *, is_head: bool = False) -> bytes:
    """Encode a response that closes the connection."""
    lines = [b"HTTP/1.1 %d %s" % (page.code, HTTPStatus(page.code).phrase.encode())]
    lines += [name + b": " + value for name, value in page.headers()]
    lines.append(b"connection: close")
    return b"\r\n".join(lines) + HEAD_END + (b"" if is_head else page.body)
