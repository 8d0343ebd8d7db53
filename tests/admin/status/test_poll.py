"""Polling over real sockets needs one live member, and classifies those that do not reply."""

from __future__ import annotations

import asyncio
import socket
import threading
from functools import partial

import msgspec
import pytest

from fusee.admin.status.poll import NoAnswer, poll_group
from fusee.admin.status.poll import ask as ask_for
from fusee.admin.status.replies import NoReply, PollFailure, Reply
from fusee.base.limits import MIB, OPERATOR_CONNECTIONS_MAX, WIRE_FRAME_BYTES_MAX
from fusee.wire.admin_messages import (
    GetStatus,
    GetViewHistory,
    RequestRefusal,
    decode_answer,
    encode,
)
from fusee.wire.frame import (
    HEADER_SIZE,
    FrameDecoder,
    WireFrameKind,
    _header,
    encode_frame,
    encode_parts,
)
from fusee.wire.hello import ADMIN_FORMAT, AdminHello
from tests.support.aio import TIME_LIMIT_S, LoopAhead, in_loop, in_loop_ahead, let_pass, until
from tests.support.fakes.fake_replicas import ScriptedHandler, listening, staged
from tests.support.fakes.replica_statuses import standing

ask = partial(ask_for, timeout_s=60)
HELLO = encode_frame(WireFrameKind.HELLO, msgspec.msgpack.encode(AdminHello(ADMIN_FORMAT)))
QUESTION = encode_frame(WireFrameKind.REQUEST, encode(GetStatus()))


@in_loop
async def test_a_replica_answers():
    async with listening(ScriptedHandler(lambda question: standing(1))) as address:
        assert await ask(address, GetStatus()) == standing(1)


def test_one_live_member_names_the_others():
    with staged() as group:
        asked = asyncio.run(poll_group([group.addresses[2]]))
        assert {one.address for one in asked} == set(group.addresses)
        group.kill(0)
        asked = asyncio.run(poll_group(["127.0.0.1:1", group.addresses[2]]))
    heard = {one.address for one in asked if isinstance(one, Reply)}
    unheard = {one.address: one for one in asked if isinstance(one, NoReply)}
    assert heard == set(group.addresses[1:])
    assert unheard.keys() == {"127.0.0.1:1", group.addresses[0]}
    assert {one.trouble for one in unheard.values()} == {PollFailure.CONNECTION_REFUSED}


async def trouble_of(address: str) -> NoAnswer:
    with pytest.raises(NoAnswer) as caught:
        await ask(address, GetStatus())
    return caught.value


@in_loop_ahead
async def test_a_replica_that_hangs_costs_its_five_seconds_and_no_more(loop: LoopAhead):
    async def never(question):
        let_pass(60)
        await asyncio.Event().wait()

    async with listening(ScriptedHandler(never)) as address:
        error = await trouble_of(address)
        assert (error.trouble, error.was_sent) == (PollFailure.NO_ANSWER, True)
        assert str(error) == f"no answer from {address} within 60 s"
        (one,) = await poll_group([address])
        assert isinstance(one, NoReply)
        assert one.text == f"no answer from {address} within 5 s"


async def trouble_with_who_says(said: bytes) -> NoAnswer:
    async def talk(reader, writer):
        await reader.read(1)
        writer.write(said)
        writer.close()

    async with await asyncio.start_server(talk, "127.0.0.1", 0) as server:
        host, port = server.sockets[0].getsockname()
        return await trouble_of(f"{host}:{port}")


@in_loop
async def test_what_is_no_replica_is_told_apart():
    for said, trouble in ((b"HTTP/1.1 400\r\n\r\n", "not_understood"), (b"", "hung_up")):
        error = await trouble_with_who_says(said)
        assert (error.trouble, error.was_sent) == (trouble, False)


@pytest.mark.parametrize("size", [1, HEADER_SIZE, len(HELLO) - 1])
@in_loop
async def test_a_replica_that_dies_within_a_frame_has_hung_up_and_is_no_other_release(size):
    error = await trouble_with_who_says(HELLO[:size])
    assert error.trouble is PollFailure.HUNG_UP


@pytest.mark.parametrize("address", ["no-such-host.invalid:7001", "a b", "127.0.0.1:99999"])
@in_loop
async def test_an_address_that_leads_nowhere_is_no_route(address):
    error = await trouble_of(address)
    assert error.trouble is PollFailure.NO_ROUTE
    assert address in str(error)


def test_a_name_server_that_hangs_does_not_keep_who_asks_from_ending(monkeypatch):
    has_ended, has_answered = threading.Event(), threading.Event()

    def hang(*args, **kwargs):
        has_ended.wait(TIME_LIMIT_S)
        has_answered.set()
        raise socket.gaierror

    monkeypatch.setattr(socket, "getaddrinfo", hang)
    (one,) = asyncio.run(poll_group(["r0.example:7001"], member_s=0.05))
    assert not has_answered.is_set()
    has_ended.set()
    assert isinstance(one, NoReply)


@in_loop
async def test_each_address_of_a_name_is_tried(monkeypatch):
    async with listening(ScriptedHandler(lambda question: standing(1))) as address:
        both = [(0, 0, 0, "", (host, 0)) for host in ("::1", "127.0.0.1")]
        monkeypatch.setattr(socket, "getaddrinfo", lambda *args, **kwargs: both)
        named = address.replace("127.0.0.1", "r1.example")
        assert await ask(named, GetStatus()) == standing(1)
    assert (await trouble_of(named)).trouble is PollFailure.CONNECTION_REFUSED


# ---------------------------------------------------------------- the listener's side


@in_loop
async def test_a_desk_that_fails_says_so_and_goes_on(caplog):
    def fail(question):
        raise KeyError("lost")

    desk = ScriptedHandler(fail)
    async with listening(desk) as address:
        answer = await ask(address, GetViewHistory())
        assert answer == RequestRefusal("failed", "KeyError: 'lost'")
        desk.says = lambda question: standing(0)
        assert await ask(address, GetStatus()) == standing(0)
    assert "an operator's request failed" in caplog.text


@in_loop
async def test_questions_at_once_are_answered_one_after_the_other():
    gates = []

    async def wait(question):
        gate = asyncio.Event()
        gates.append(gate)
        await gate.wait()
        return standing(len(gates) - 1)

    async with listening(ScriptedHandler(wait)) as address:
        reader, writer = await asyncio.open_connection(*address.split(":"))
        writer.write(HELLO + QUESTION * 3)
        for count in (1, 2, 3):
            await until(lambda count=count: len(gates) == count)
            gates[-1].set()
        decoder, names = FrameDecoder(), []
        while len(names) < 3:
            decoder.feed(await reader.read(65536))
            while (frame := decoder.take()) is not None:
                if frame.kind is WireFrameKind.LAST:
                    names.append(decode_answer(frame.body).name)
        assert names == ["r0", "r1", "r2"]
        writer.close()


@in_loop
async def test_a_question_ends_with_the_visitor_who_has_asked_it():
    begun, ended = asyncio.Event(), asyncio.Event()

    async def never(question):
        begun.set()
        try:
            await asyncio.Event().wait()
        finally:
            ended.set()

    async with listening(ScriptedHandler(never)) as address:
        asking = asyncio.ensure_future(ask(address, GetStatus()))
        await begun.wait()
        asking.cancel()
        await ended.wait()


@pytest.mark.parametrize(
    ("data", "text"),
    [
        (encode_frame(WireFrameKind.REQUEST, b"\xc1"), "bad body"),
        (encode_frame(WireFrameKind.MESSAGE, b""), "unexpected kind"),
        (b"GET / HTTP/1.1\r\n\r\n", "not a frame"),
        (_header(WireFrameKind.REQUEST, WIRE_FRAME_BYTES_MAX + 1, 0), "too large"),
    ],
)
@in_loop
async def test_what_is_no_question_ends_the_visit_by_name(data, text):
    async with listening(ScriptedHandler(lambda question: standing(0))) as address:
        reader, writer = await asyncio.open_connection(*address.split(":"))
        writer.write(HELLO + data)
        said = await reader.read()
        answer = decode_answer(said[said.rindex(b"fz") + HEADER_SIZE :])
        assert isinstance(answer, RequestRefusal)
        assert answer.text.startswith(text)
        writer.close()


@in_loop
async def test_more_visitors_than_there_is_room_for_are_hung_up_on():
    async with listening(ScriptedHandler(lambda question: standing(0))) as address:
        there = [
            await asyncio.open_connection(*address.split(":"))
            for _ in range(OPERATOR_CONNECTIONS_MAX)
        ]
        for reader, writer in there:
            writer.write(HELLO)
            await reader.readexactly(8)
        error = await trouble_of(address)
        assert error.trouble is PollFailure.HUNG_UP
        for _, writer in there:
            writer.close()
            await writer.wait_closed()
        # The listener hears of it a little later.
        answer = await until(lambda: ask(address, GetStatus()), retry_on=NoAnswer)
        assert answer == standing(0)


@in_loop
async def test_an_answer_on_its_way_is_delivered_when_the_replica_closes():
    answer = RequestRefusal("not_leading", "x" * 16 * MIB)  # More than the system's buffers take.
    async with listening(ScriptedHandler(lambda question: answer)) as address:
        reader, writer = await asyncio.open_connection(*address.split(":"))
        writer.write(HELLO + QUESTION)
        begun = await reader.readuntil(b"not_leading")
        rest = asyncio.create_task(reader.read())
    received = begun + await rest
    writer.close()

    is_whole = received.endswith(b"".join(encode_parts(encode(answer))))
    assert is_whole, f"only {len(received):,} bytes came"
