"""The cipher, and the encryption of the records of one turn."""

from __future__ import annotations

import msgspec
import pytest
from hypothesis import given, strategies
from msgspec.structs import replace

from fusee import KeyMissing
from fusee.api.encryption import decrypt_reply, encrypt_call, encrypt_reply
from fusee.base.errors import DecodeError
from fusee.io.encryption.cipher import AesGcmCipher
from fusee.io.encryption.key_ids import id_of_key
from fusee.record.encryption.cipher import BadCiphertext, key_id_of
from fusee.record.encryption.turns import NO_KEYS, TurnCodec, UnreadableTurn, unreadable_in
from fusee.record.group import decode_records, encode_records, group_head
from fusee.record.kinds import Closed, Completed, Encrypted, Parked, Scheduled, Started
from tests.encryption.canaries import KEY, OTHER_KEY

HEAD = group_head("order-1", 1)
STEP = [Completed(1, 0, 5, b'"ch_1"'), Scheduled(2, 1, "ship", 5, b'{"n":2}')]
CODEC = TurnCodec(AesGcmCipher([KEY]))
STORED_STEP = (
    "939803010005c401ffc3000199020201a47368697005c401ff0000a09226c43b0103fd86145f541c1662fb0431"
    "77662ae34658d7bdfbb141b507997e521d1211b87792200a29559658b8019e720f841c88df30defe00754f1742"
    "65"
)
"""`STEP` as format level 4 stores it. It must stay readable."""


def test_a_stored_turn_stays_readable():
    assert CODEC.decode(HEAD, bytes.fromhex(STORED_STEP), strict=True) == STEP


@given(strategies.binary(), strategies.binary(), strategies.binary(), strategies.text())
def test_a_turn_comes_back_as_it_was_and_keeps_its_first_and_last_record(first, step, last, reason):
    records = [
        Started("w", "1", first, bytes(16), 1),
        Scheduled(1, 1, "charge", 1, step),
        Closed(1, 1, last, reason),
    ]

    stored = CODEC.encrypt(HEAD, records)

    assert CODEC.decode(HEAD, stored, strict=True) == records
    assert [type(decode_records(stored)[index]) for index in (0, -1)] == [Started, Closed]


def test_a_turn_without_data_is_stored_as_it_is():
    assert CODEC.encrypt(HEAD, [Parked(1)]) == encode_records([Parked(1)])


def test_equal_turns_have_different_ciphertexts():
    assert CODEC.encrypt(HEAD, STEP) != CODEC.encrypt(HEAD, STEP)


@pytest.mark.parametrize(
    ("head", "change"),
    [
        (group_head("order-2", 1), lambda turn: turn),
        (group_head("order-1", 2), lambda turn: turn),
        (HEAD, lambda turn: [replace(turn[0], position=7), *turn[1:]]),
        (HEAD, lambda turn: [replace(turn[0], outcome=1), *turn[1:]]),
        (HEAD, lambda turn: [turn[1], turn[0], turn[2]]),
        (HEAD, lambda turn: turn[1:]),
        (HEAD, lambda turn: [*turn[:2], Encrypted(turn[2].ciphertext[:-1])]),
        (HEAD, lambda turn: [*turn[:2], Encrypted(b"")]),
    ],
    ids=["id", "ordinal", "position", "outcome", "order", "dropped", "cut", "empty"],
)
def test_a_ciphertext_fails_in_any_other_place(head, change):
    moved = encode_records(change(decode_records(CODEC.encrypt(HEAD, STEP))))

    with pytest.raises(UnreadableTurn) as raised:
        CODEC.decode(head, moved, strict=True)

    assert raised.value.unreadable.is_damaged


def test_a_value_without_its_key_names_the_key_and_cannot_be_stored_again():
    records = NO_KEYS.decode(HEAD, CODEC.encrypt(HEAD, STEP))

    assert unreadable_in(records).key_id == id_of_key(KEY)
    for encode in (msgspec.msgpack.encode, lambda turn: CODEC.encrypt(HEAD, turn)):
        with pytest.raises(TypeError):
            encode(records)


def test_a_reason_without_its_key_is_detected():
    stored = CODEC.encrypt(HEAD, [Closed(4, 1, reason="fraud")])

    assert unreadable_in(NO_KEYS.decode(HEAD, stored)) is not None


def test_without_a_key_no_data_is_encoded():
    with pytest.raises(KeyMissing):
        NO_KEYS.encrypt(HEAD, STEP)
    assert b"fraud" not in NO_KEYS.encrypt(HEAD, [Closed(4, 1, reason="fraud")])


def test_every_changed_byte_of_a_ciphertext_is_detected():
    cipher = AesGcmCipher([KEY])
    ciphertext = cipher.encrypt(b"data", b"context")

    for index in range(len(ciphertext)):
        changed = bytearray(ciphertext)
        changed[index] ^= 1
        with pytest.raises((BadCiphertext, KeyMissing)):
            cipher.decrypt(bytes(changed), b"context")


def test_a_data_key_is_replaced_at_its_limit():
    cipher = AesGcmCipher([KEY], uses_max=2)

    ciphertexts = [cipher.encrypt(b"data", b"") for _ in range(6)]

    assert len({ciphertext[:13] for ciphertext in ciphertexts}) == 3
    assert {AesGcmCipher([KEY]).decrypt(one, b"") for one in ciphertexts} == {b"data"}


def test_a_reply_uses_the_key_of_its_call_and_fits_no_other_call():
    caller, engine = AesGcmCipher([KEY]), AesGcmCipher([OTHER_KEY, KEY])
    call, other_call = encrypt_call(caller, b"ask"), encrypt_call(caller, b"ask")

    reply = encrypt_reply(engine, b"answer", call)

    assert key_id_of(reply) == id_of_key(KEY)
    assert decrypt_reply(caller, reply, call) == b"answer"
    with pytest.raises(DecodeError):
        decrypt_reply(caller, reply, other_call)
