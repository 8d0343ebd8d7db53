"""The health port reads one kind of request, and refuses what might be read in two ways."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from fusee.admin.health.http import BadHead, HttpRequest, read_head


def test_a_probe_is_read_with_or_without_headers():
    assert read_head(b"GET /readyz HTTP/1.0\r\n\r\n") == HttpRequest(False, "readyz", "")
    head = b"HEAD /backup?view=5&x HTTP/1.1\r\nHost: a:7003\r\nUser-Agent: kube-probe/1.31\r\n\r\n"
    assert read_head(head) == HttpRequest(True, "backup", "view=5&x")


@pytest.mark.parametrize(
    ("head", "code"),
    [
        (b"DELETE / HTTP/1.0", 405),
        (b"POST /livez HTTP/1.1\r\nContent-Length: 0", 405),
        (b"GET /livez HTTP/1.1\r\nContent-Length: 3", 400),
        (b"GET /livez HTTP/1.1\r\nContent-Length: 0, 3", 400),
        (b"GET /livez HTTP/1.1\r\nTransfer-Encoding: chunked", 400),
        (b"GET /livez HTTP/1.1\r\nTransfer-Encoding : chunked", 400),
        (b"GET /livez HTTP/1.1\r\nA: b\r\n c", 400),
        (b"GET /livez HTTP/1.1\r\nA: b\nTransfer-Encoding: chunked", 400),
        (b"GET /livez HTTP/2.0", 400),
        (b"GET /livez", 400),
        (b"GET http://a/livez HTTP/1.1", 400),
        (b"GET /li vez HTTP/1.1", 400),
        (b"\r\nGET /livez HTTP/1.1", 400),
        (b"\x16\x03\x01\x02\x00\x01", 400),
    ],
)
def test_whatever_else_comes_is_refused(head, code):
    with pytest.raises(BadHead) as refused:
        read_head(head + b"\r\n\r\n")

    assert refused.value.code == code


@given(st.binary())
def test_arbitrary_bytes_are_a_request_or_refused(data):
    code = None
    try:
        read_head(data + b"\r\n\r\n")
    except BadHead as refused:
        code = refused.code

    assert code in (None, 400, 405)
