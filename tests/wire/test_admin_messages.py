"""The handshake and messages of operators, and the rejection of invalid bytes."""

from __future__ import annotations

from contextlib import suppress

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from fusee.base.limits import HELLO_BYTES_MAX
from fusee.log.superblock import (
    LogBase,
    Member,
    Superblock,
    SuperblockVersion,
    decode_copy,
    encode_copy,
    store,
)
from fusee.wire.admin_messages import (
    CreateGroup,
    Drain,
    GetStatus,
    GiveUp,
    HandOver,
    LeaveView,
    OperationStarted,
    PeerReport,
    Release,
    RequestRefusal,
    Reserve,
    Reserved,
    StatusReply,
    ViewBegun,
    ViewHistoryReply,
    decode_answer,
    decode_question,
    encode,
)
from fusee.wire.frame import HEADER_SIZE, BadFrame, WireFrameKind, encode_frame
from fusee.wire.hello import ADMIN_FORMAT, AdminHello, AdminWelcome, HandshakeRefusal
from fusee.wire.member_table import is_table
from fusee.wire.session import Session
from tests.support.fakes.replica_statuses import GROUP, blank, standing, table
from tests.wire.groups import blank as blank_self
from tests.wire.groups import certificate, replica

identities = st.binary(min_size=16, max_size=16)
slots = st.integers(0, 4)
views = st.integers(0, 2**63 - 1)
questions = st.one_of(
    st.builds(GetStatus),
    st.builds(Reserve, identities, slots),
    st.builds(CreateGroup, identities, st.sampled_from((table(), table(5)))),
    st.builds(Release, identities),
    st.builds(HandOver, identities, views, slots),
    st.builds(Drain, identities, st.booleans()),
    st.builds(GiveUp, identities, views, st.binary(max_size=16)),
    st.builds(LeaveView, identities, views),
)
texts = st.text(max_size=500)
begun = st.builds(ViewBegun, views, slots, views, texts, views)
answers = st.one_of(
    st.builds(standing, slots.map(lambda slot: slot % 3), view=views),
    st.builds(blank, slots.map(lambda slot: slot % 3), name=texts),
    st.builds(Reserved, identities),
    st.builds(OperationStarted),
    st.builds(RequestRefusal, texts, texts),
    st.builds(ViewHistoryReply, st.lists(begun, max_size=3).map(tuple)),
)


@pytest.mark.slow
@given(questions, answers)
def test_what_is_asked_and_answered_arrives(question, answer):
    assert decode_question(encode(question)) == question
    assert decode_answer(encode(answer)) == answer


@given(st.binary(max_size=200))
def test_foreign_bytes_are_refused_by_name(data):
    for decode in (decode_question, decode_answer):
        with suppress(BadFrame):
            assert decode(data) is not None


@given(questions, answers, st.data())
def test_damaged_bytes_are_refused_or_are_another_message(question, answer, data):
    for decode, message in ((decode_question, question), (decode_answer, answer)):
        body = bytearray(encode(message))
        place = data.draw(st.integers(0, len(body) - 1))
        body[place] ^= data.draw(st.integers(1, 255))
        try:
            heard = decode(bytes(body[: data.draw(st.integers(0, len(body)))]))
        except BadFrame:
            continue
        if isinstance(heard, StatusReply):
            assert heard.view >= 0
            assert not heard.members or is_table(heard.members)


def with_member(at: int, **changes) -> tuple[Member, ...]:
    members = list(table())
    members[at] = msgspec.structs.replace(members[at], **changes)
    return tuple(members)


@pytest.mark.parametrize(
    "members",
    [
        (),
        table(5)[:4],
        tuple(reversed(table())),
        with_member(1, slot=0),
        with_member(1, name="r0"),
        with_member(1, name=""),
        with_member(1, address=table()[2].address),
        with_member(1, incarnation=b"short"),
        with_member(1, incarnation=table()[2].incarnation),
        with_member(1, name="x" * 64),
        with_member(1, address="x" * 261),
    ],
)
def test_a_table_has_one_member_a_slot_and_no_two_alike(members):
    assert is_table(table())
    assert not is_table(members)
    if members:
        with pytest.raises(BadFrame, match="member table"):
            decode_answer(encode(standing(0, members=members)))


def test_the_largest_tables_fit_a_question_and_a_superblock():
    largest = tuple(
        Member(slot, f"{slot}" * 63, f"{slot}" * 260, bytes([slot]) * 16) for slot in range(5)
    )
    assert is_table(largest)
    assert len(encode(CreateGroup(GROUP, largest))) < HELLO_BYTES_MAX
    superblock = Superblock(GROUP, bytes(16), LogBase(1, 0), members=largest, outside=largest)
    assert isinstance(decode_copy(encode_copy(store(superblock, None), 0), 0), SuperblockVersion)


def test_a_negative_lag_is_no_answer():
    odd = standing(0, peers=(PeerReport(1, lag_ops=-3),))
    with pytest.raises(BadFrame, match="bad body"):
        decode_answer(encode(odd))


def test_a_later_release_may_say_more_and_have_new_words():
    known = msgspec.msgpack.decode(encode(standing(0, status="dreaming")))
    known["peers"][0]["mood"] = "fine"
    later = msgspec.msgpack.encode({**known, "mood": "fine"})
    heard = decode_answer(later)
    assert isinstance(heard, StatusReply)
    assert heard.status == "dreaming"


# ---------------------------------------------------------------- the hello


def hello(format: int = ADMIN_FORMAT) -> bytes:
    return encode_frame(WireFrameKind.HELLO, msgspec.msgpack.encode(AdminHello(format)))


def said_by(session: Session) -> AdminWelcome | HandshakeRefusal:
    body = session.take_output()[HEADER_SIZE:]
    return msgspec.msgpack.decode(body, type=AdminWelcome | HandshakeRefusal)


@pytest.mark.parametrize("me", [replica("a"), blank_self("a")], ids=["member", "blank"])
@pytest.mark.parametrize("names", [None, certificate("c"), certificate("bastion")])
def test_whoever_is_of_the_cluster_may_ask_any_replica(me, names):
    session = Session(me, names)
    question = encode_frame(WireFrameKind.REQUEST, encode(GetStatus()))
    assert session.receive(hello() + question) == []
    assert said_by(session) == AdminWelcome(ADMIN_FORMAT, "1.2.3")
    assert session.visitor is not None
    frame = session.take_decoder().take()
    assert frame is not None
    assert decode_question(frame.body) == GetStatus()


@pytest.mark.parametrize(
    ("names", "format", "reason"),
    [
        (certificate("a", cluster="payments"), ADMIN_FORMAT, "index_mismatch"),
        (frozenset[str](), ADMIN_FORMAT, "index_mismatch"),
        (None, ADMIN_FORMAT + 1, "other_format"),
    ],
)
def test_other_operators_are_refused_by_name(names, format, reason):
    session = Session(replica("a"), names)
    session.receive(hello(format))
    refused = said_by(session)
    assert isinstance(refused, HandshakeRefusal)
    assert refused.reason == reason
    assert session.visitor is None
    assert session.is_over


def test_a_replica_that_is_called_does_not_take_an_operator_for_the_listener():
    session = Session(replica("a"), None, wants=1)
    session.take_output()
    session.receive(hello())
    assert session.ended is not None
    assert str(session.ended.reason) == "bad body"


def test_the_group_is_part_of_what_changes_something():
    for question in (Reserve(GROUP, 1), Release(GROUP), HandOver(GROUP, 1, 2), LeaveView(GROUP, 1)):
        assert question.group_id == GROUP
