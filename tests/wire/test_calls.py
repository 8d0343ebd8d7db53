"""Forwarded calls survive encoding, and invalid bytes raise one kind of error."""

from __future__ import annotations

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from fusee.api.envelopes import Answer, BadCall, Call, Forget, decode, encode
from fusee.api.requests import (
    CountRunsRequest,
    ListRunsRequest,
    NewestRequest,
    QueryRequest,
    ResultRequest,
    ShowRequest,
    SignalRequest,
    StartRequest,
)
from fusee.base.limits import ID_BYTES_MAX, PAYLOAD_BYTES_MAX
from fusee.wire.calls import ErrorReply, NotPrimaryReply, SignalReply, StartReply, ValueReply

ASKED = (
    StartRequest("a", "order", "1", b"{}", bytes(16), "fail", "allow"),
    SignalRequest("a", None, "go", b"", "s 1"),
    QueryRequest("a", 3, "seen", b""),
    ResultRequest("a", 1),
    ShowRequest("a", None, with_journal=True),
    NewestRequest("a"),
    ListRunsRequest("running", 10, None),
    CountRunsRequest("running"),
)
ANSWERED = (
    StartReply(1, started_by_me=True, input_differs=False),
    SignalReply(input_differs=True),
    ValueReply(b"42"),
    ErrorReply(b"{}", 7),
    NotPrimaryReply(may_have_begun=False),
)
SAID = (
    *(Call(number, 30_000, asked) for number, asked in enumerate(ASKED, start=1)),
    Call(9, None, ASKED[3]),
    Forget(9),
    *(Answer(number, answered) for number, answered in enumerate(ANSWERED, start=1)),
)


@pytest.mark.parametrize("said", SAID, ids=str)
def test_what_is_said_is_heard(said):
    assert decode(encode(said)) == said


@given(st.binary(max_size=64))
@example(b"")
def test_foreign_bytes_are_refused(data):
    with pytest.raises(BadCall):
        decode(data)


@given(st.sampled_from(SAID), st.data())
def test_a_damaged_message_is_refused_or_is_another_message(said, draw):
    data = bytearray(encode(said))
    data[draw.draw(st.integers(0, len(data) - 1))] = draw.draw(st.integers(0, 255))
    try:
        heard = decode(bytes(data))
    except BadCall:
        return
    assert decode(encode(heard)) == heard


@pytest.mark.parametrize(
    "asked",
    [
        SignalRequest("", None, "go", b"", "s"),
        SignalRequest("a" * (ID_BYTES_MAX + 1), None, "go", b"", "s"),
        SignalRequest("a", 0, "go", b"", "s"),
        SignalRequest("a", None, "go", bytes(PAYLOAD_BYTES_MAX + 1), "s"),
        StartRequest("a", "order", "1", b"", bytes(15), "fail", "allow"),
        StartRequest("a", "order", "1", b"", bytes(16), "perhaps", "allow"),  # type: ignore[arg-type]
    ],
    ids=["no id", "long id", "ordinal 0", "large", "request id", "policy"],
)
def test_what_is_out_of_bounds_is_refused(asked):
    with pytest.raises(BadCall):
        decode(encode(Call(1, None, asked)))
