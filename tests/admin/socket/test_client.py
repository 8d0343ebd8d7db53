"""The client reports a lost owner when the owner dies in the middle of an answer."""

from __future__ import annotations

import socket

import pytest

from fusee.admin.messages import AskInfo, SignalAck, encode_message
from fusee.admin.socket.client import OwnerClient, OwnerLost
from fusee.wire.frame import encode_parts


def test_an_answer_that_ends_at_any_byte_is_a_broken_connection():
    answer = b"".join(encode_parts(encode_message(SignalAck()), part_bytes_max=4))
    for size in range(len(answer)):
        ours, theirs = socket.socketpair()
        with theirs, OwnerClient(ours, 300) as owner:
            theirs.sendall(answer[:size])
            theirs.shutdown(socket.SHUT_WR)
            with pytest.raises(OwnerLost, match="the connection to the engine broke") as lost:
                owner.ask(AskInfo())
        assert lost.value.was_sent
