"""Both sides check each claim of the handshake, and a refusal says what to do."""

from __future__ import annotations

from itertools import permutations

import msgspec
import pytest

from fusee.base.format_levels import NEWEST_LEVEL
from fusee.log.superblock import Member
from fusee.vr.reconfig.members import MemberTable, after_removing
from fusee.wire.hello import (
    PEER_FORMAT,
    HandshakeRefusal,
    LocalIdentity,
    Purpose,
    RefusalReason,
    Welcome,
    answer,
    check_welcome,
    hello_of,
    in_epoch,
)
from fusee.wire.session import Session
from tests.wire.groups import GROUP, blank, certificate, incarnation, replica


def call(caller, listener, *, names=None, wants=1):
    return answer(listener, hello_of(caller, wants, Purpose.PROTOCOL), names)


def test_a_member_is_let_in_and_told_who_answers():
    me = replica("b")
    welcome = call(replica("a"), me)
    assert welcome == Welcome(PEER_FORMAT, me.group_id, 1, me.incarnation, 1, "1.2.3", NEWEST_LEVEL)
    assert check_welcome(replica("a"), 1, welcome, None) is None


@pytest.mark.parametrize("purpose", Purpose)
@pytest.mark.parametrize("level", [1, 2])
def test_the_first_release_is_let_in_until_the_group_commits_a_later_level(level, purpose):
    a, b = (msgspec.structs.replace(replica(name), format_level=level) for name in "ab")
    hello = hello_of(a, 1, purpose)
    old_hello, old_welcome = (without_last_field(said) for said in (hello, answer(b, hello, None)))

    as_listener = answer(b, old_hello, None)
    as_caller = check_welcome(a, 1, old_welcome, None, purpose)

    for said, name in ((as_listener, "a"), (as_caller, "b")):
        assert isinstance(said, HandshakeRefusal) == (level == 2)
        if level == 2:
            assert said.reason is RefusalReason.OTHER_FORMAT
            assert f"committed format level 2, and replica {name} " in said.text
            assert "reads only level 1. Upgrade Fusee" in said.text


def without_last_field(said):
    """Return a hello or a welcome as the first release sends it."""
    return msgspec.convert(msgspec.msgpack.decode(msgspec.msgpack.encode(said))[:-1], type(said))


@pytest.mark.parametrize(
    ("caller", "listener", "reason", "advice"),
    [
        (replica("a", group=b"another group!!!"), replica("b"), "unknown_cluster", "directory"),
        (replica("a"), blank("b"), "not_initialised", "fusee cluster init"),
        (replica("a"), replica("c"), "other_replica", "replica c (slot 2)"),
        (replica("b"), replica("b"), "other_replica", "itself"),
        (replica("a", life=7), replica("b"), "other_incarnation", "fusee cluster replace"),
        (replica("a"), replica("b", epoch=2, a=1), "other_incarnation", "in epoch 2"),
    ],
)
def test_who_does_not_belong_is_refused_by_name(caller, listener, reason, advice):
    refused = call(caller, listener)
    assert isinstance(refused, HandshakeRefusal)
    assert refused.reason == reason
    assert advice in refused.text


def before_and_after_shrinking(name):
    """Return a replica's identity among five, and after a and b have left."""
    five = tuple(
        Member(slot, one, f"{one}:7001", incarnation(slot)) for slot, one in enumerate("abcde")
    )
    own = five["abcde".index(name)]
    before = LocalIdentity("orders", own.slot, own.incarnation, "1.2.3", GROUP, 1, five, own=own)
    three = after_removing(five, [incarnation(0), incarnation(1)])
    return before, in_epoch(before, MemberTable(2, three))


@pytest.mark.parametrize("purpose", Purpose)
@pytest.mark.parametrize("is_caller_later", [False, True])
@pytest.mark.parametrize(("calling", "called"), list(permutations("cde", 2)))
def test_a_member_that_missed_the_new_slots_still_connects(
    calling, called, is_caller_later, purpose
):
    caller = before_and_after_shrinking(calling)[is_caller_later]
    listener = before_and_after_shrinking(called)[not is_caller_later]
    wants = next(one.slot for one in caller.members if one.name == called)
    dialing = Session(caller, certificate(called), wants=wants, purpose=purpose)
    listening = Session(listener, certificate(calling))

    listening.receive(dialing.take_output())
    dialing.receive(listening.take_output())

    assert dialing.peer.slot == wants
    assert listener.members[listening.peer.slot].name == calling


def test_a_new_slot_does_not_make_another_members_certificate_valid():
    late, _ = before_and_after_shrinking("d")
    _, listener = before_and_after_shrinking("c")

    refused = call(late, listener, names=certificate("a"), wants=2)

    assert refused.reason is RefusalReason.INDEX_MISMATCH


def test_a_slot_that_is_not_in_the_table_is_no_member():
    me = replica("b")
    smaller = msgspec.structs.replace(me, members=me.members[1:])
    refused = call(replica("a"), smaller)
    assert isinstance(refused, HandshakeRefusal)
    assert refused.reason is RefusalReason.NOT_A_MEMBER


def test_who_knows_a_later_table_is_let_in_for_this_replica_is_to_learn_of_it():
    assert isinstance(call(replica("a", epoch=2, life=1, a=1), replica("b")), Welcome)


def test_another_format_is_refused_with_both_releases():
    hello = hello_of(replica("a"), 1, Purpose.PROTOCOL)
    hello = msgspec.structs.replace(hello, format=PEER_FORMAT + 1, version="9.0")
    refused = answer(replica("b"), hello, None)
    assert isinstance(refused, HandshakeRefusal)
    assert refused.reason is RefusalReason.OTHER_FORMAT
    assert "1.2.3" in refused.text
    assert "9.0" in refused.text


@pytest.mark.parametrize(
    "names",
    [
        certificate("c"),
        certificate("a", cluster="payments"),
        frozenset({"a.orders.fusee.internal.example.org"}),
        frozenset[str](),
    ],
)
def test_a_certificate_of_another_replica_does_not_serve(names):
    for refused in (
        call(replica("a"), replica("b"), names=names),
        check_welcome(replica("b"), 0, call(replica("b"), replica("a"), wants=0), names),
    ):
        assert isinstance(refused, HandshakeRefusal)
        assert refused.reason is RefusalReason.INDEX_MISMATCH
        assert "a.orders.fusee.internal" in refused.text


def test_a_certificate_may_name_other_things_too():
    names = certificate("a") | {"10-0-0-1.example.org"}
    assert isinstance(call(replica("a"), replica("b"), names=names), Welcome)


def test_a_later_table_needs_a_certificate_of_the_same_cluster():
    caller = replica("a", epoch=2, life=1, a=1)
    assert isinstance(call(caller, replica("b"), names=certificate("new")), Welcome)
    refused = call(caller, replica("b"), names=certificate("new", cluster="payments"))
    assert isinstance(refused, HandshakeRefusal)


@pytest.mark.parametrize(
    ("claimed", "purpose"),
    [
        (replica("a", epoch=2), Purpose.PROTOCOL),
        (replica("a", epoch=2), Purpose.CALLS),
        (msgspec.structs.replace(replica("a", epoch=2), slot=2), Purpose.PROTOCOL),
        (replica("a", epoch=2, life=1, a=1), Purpose.CALLS),
    ],
)
@pytest.mark.parametrize("shown", ["a", "c"])
def test_a_later_epoch_lets_nobody_pass_for_another_member(claimed, purpose, shown):
    listener = Session(replica("b"), certificate(shown))
    listener.receive(Session(claimed, None, wants=1, purpose=purpose).take_output())
    caller = Session(replica("b"), certificate(shown), wants=claimed.slot, purpose=purpose)
    called = Session(claimed, None)
    called.receive(caller.take_output())
    caller.receive(called.take_output())

    for session in (listener, caller):
        assert (session.peer is not None) == (shown == "a")


def test_a_listener_that_is_another_one_is_not_believed():
    me = replica("a")
    for welcome, reason in (
        (call(replica("a"), replica("c"), wants=2), RefusalReason.OTHER_REPLICA),
        (
            Welcome(PEER_FORMAT, b"another group!!!", 1, bytes(16), 1, "1.2.3"),
            RefusalReason.UNKNOWN_CLUSTER,
        ),
        (
            Welcome(PEER_FORMAT, me.group_id, 1, b"another boot dir", 1, "1.2.3"),
            RefusalReason.OTHER_INCARNATION,
        ),
    ):
        refused = check_welcome(me, 1, welcome, None)
        assert refused is not None
        assert refused.reason is reason
