"""The controller reads a response's status before its body."""

import http.client
import socket

import pytest

from fusee.cli.kubernetes.api import ApiFailed, read_answer


def answer_of(status, body, *headers):
    lines = [f"HTTP/1.1 {status} Any", f"Content-Length: {len(body)}", *headers, "", body]
    ours, theirs = socket.socketpair()
    with ours, theirs, http.client.HTTPResponse(ours) as response:
        theirs.sendall("\r\n".join(lines).encode())
        response.begin()
        return read_answer(response, "GET pods")


def test_an_object_is_json_and_a_missing_one_is_none_whatever_the_body():
    assert answer_of(200, '{"items": []}') == {"items": []}
    assert answer_of(404, "404 page not found") is None


@pytest.mark.parametrize(
    ("status", "body", "header", "reason", "retry_after_s"),
    [
        (429, "Too many requests\n", "Retry-After: 8", "429 Too many requests", 8),
        (429, '{"message": "the budget is used"}', "Retry-After: 86400", "the budget is used", 60),
        (502, "<h1>Bad gateway</h1>", "Retry-After: soon", "502 <h1>Bad gateway</h1>", 0),
        (403, "[]", "Server: proxy", "403 []", 0),
    ],
)
def test_a_refusal_has_its_reason_and_its_wait(status, body, header, reason, retry_after_s):
    with pytest.raises(ApiFailed) as raised:
        answer_of(status, body, header)

    assert str(raised.value) == f"Kubernetes refuses GET pods: {reason}"
    assert raised.value.retry_after_s == retry_after_s
