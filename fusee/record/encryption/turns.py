"""Encrypt the user data in the records of one turn, and put it back when they are read (EN-1).

    in memory   Completed(payload=b'"ch_1"')   Scheduled(input=b'{"n":2}')
    stored      Completed(payload=b"\\xff")     Scheduled(input=b"\\xff")     Encrypted(ciphertext)

One ciphertext holds all non-empty values of the turn, so a step costs one encryption. The other
fields stay readable, so the run store and backups need no key. They are authenticated together with
the run's ID and ordinal, so a ciphertext fails to decrypt in any other place.

The `Encrypted` record comes last, except that a `Closed` record stays last.
"""

from collections.abc import Sequence
from functools import cache
from itertools import chain
from typing import Any, Self, cast

import msgspec
from msgspec.structs import replace

from fusee.base.errors import KeyMissing
from fusee.record.encryption.cipher import BadCiphertext, Cipher, decrypt, key_id_of
from fusee.record.encryption.fields import encrypted_fields
from fusee.record.group import decode_journal, decode_records, encode_records, split_journal
from fusee.record.kinds import AnyRecord, Closed, Encrypted, StoredRecord

_MOVED = b"\xff"
"""What is stored in place of a value that is in the ciphertext. It is not valid JSON."""
_MOVED_TEXT = "?"
_CONTEXT = b"fusee turn"

_fields_by_kind = cache(encrypted_fields)
_decode_values = msgspec.msgpack.Decoder(list[Any]).decode
_split_records = msgspec.msgpack.Decoder(list[msgspec.Raw]).decode


class Unreadable(bytes):
    """Stands in for a value that could not be decrypted. Its bytes are a JSON string for display.

    It must never reach workflow code or a caller as a value (EN-5). msgspec refuses to encode this
    class, so it cannot get into a record or a reply either.
    """

    key_id: str
    is_damaged: bool
    """The key is there, but the ciphertext or the records around it were changed."""

    def __new__(cls, key_id: str, *, is_damaged: bool = False) -> Self:
        problem = "damaged, encrypted" if is_damaged else "encrypted"
        self = super().__new__(cls, f'"<{problem} with key {key_id}>"'.encode())
        self.key_id, self.is_damaged = key_id, is_damaged
        return self

    @property
    def text(self) -> str:
        """The text for display, without the quotes of JSON."""
        return self[1:-1].decode()


class UnreadableTurn(Exception):
    """A strict reader has found a turn that it cannot decrypt."""

    def __init__(self, unreadable: Unreadable) -> None:
        super().__init__(unreadable.text)
        self.unreadable = unreadable


class TurnCodec:
    """Encodes and decodes turns with one key ring. All runs of a run table share one instance."""

    __slots__ = ("cipher",)

    def __init__(self, cipher: Cipher | None = None) -> None:
        self.cipher = cipher
        """None if there is no key. The runtime sets it after the table has been recovered."""

    def encrypt(self, head: bytes, records: Sequence[AnyRecord]) -> bytes:
        """Encode a turn with its user data encrypted. `head` is the run's `group_head`.

        Without a key, this leaves out the reasons that the engine gives for ending a run, and
        raises `KeyMissing` for any other data (EN-4).
        """
        fields_by_kind = _fields_by_kind()
        values: list[bytes | str] = []
        stored: list[StoredRecord] = []
        for record in records:
            emptied = record
            for name in fields_by_kind[type(record)]:
                value = getattr(record, name)
                if value:
                    values.append(value)
                    moved = _MOVED_TEXT if type(value) is str else _MOVED
                    emptied = replace(emptied, **{name: moved})
            stored.append(emptied)
        clear = encode_records(stored)
        if not values:
            return clear
        if self.cipher is None:
            return encode_records([_without_texts(record) for record in records])
        encrypted = Encrypted(self.cipher.encrypt(encode_records(values), _CONTEXT + head + clear))
        if type(stored[-1]) is Closed:
            stored.insert(-1, encrypted)
        else:
            stored.append(encrypted)
        return encode_records(stored)

    def decode_journal(
        self, head: bytes, journal: bytes, *, strict: bool = False
    ) -> list[list[AnyRecord]]:
        """Return the records of each turn of a journal; see `decode`."""
        turns = decode_journal(journal)
        if Encrypted not in map(type, chain.from_iterable(turns)):
            return cast("list[list[AnyRecord]]", turns)
        return [
            self._decrypt(head, turn, records, strict)
            for turn, records in zip(split_journal(journal), turns, strict=True)
        ]

    def decode(
        self, head: bytes, turn: bytes | memoryview, *, strict: bool = False
    ) -> list[AnyRecord]:
        """Return the records of a turn, with `Unreadable` for values that cannot be decrypted.

        With `strict`, such values raise `UnreadableTurn` instead.
        """
        return self._decrypt(head, turn, decode_records(turn), strict)

    def _decrypt(
        self, head: bytes, turn: bytes | memoryview, records: list[StoredRecord], strict: bool
    ) -> list[AnyRecord]:
        encrypted = encrypted_in(records)
        clear = cast("list[AnyRecord]", records)
        if encrypted is None:
            return clear
        index = len(records) - (1 if records[-1] is encrypted else 2)
        # Authenticate the stored bytes: a later release may encode the same records differently.
        parts = _split_records(turn)
        del parts[index], records[index]
        context = _CONTEXT + head + encode_records(parts)
        ciphertext = encrypted.ciphertext
        try:
            values = iter(_decode_values(decrypt(self.cipher, ciphertext, context)))
        except (KeyMissing, BadCiphertext) as error:
            is_damaged = isinstance(error, BadCiphertext)
            unreadable = Unreadable(key_id_of(ciphertext), is_damaged=is_damaged)
            if strict:
                raise UnreadableTurn(unreadable) from None
            return [_hidden(record, unreadable) for record in clear]
        fields_by_kind = _fields_by_kind()
        for place, record in enumerate(clear):
            for name in fields_by_kind[type(record)]:
                if getattr(record, name):
                    clear[place] = replace(clear[place], **{name: next(values)})
        return clear


NO_KEYS = TurnCodec()
"""The codec of runs that belong to no table, or whose data is to stay hidden. Never change it."""


def encrypted_in(records: Sequence[StoredRecord]) -> Encrypted | None:
    """Return the `Encrypted` record of a stored turn, if it has one."""
    for record in records[-2:]:
        if type(record) is Encrypted:
            return record
    return None


def has_data(records: Sequence[StoredRecord]) -> bool:
    """Return whether any of these records has user data."""
    fields = _fields_by_kind()
    return any(getattr(one, name) for one in records for name in fields.get(type(one), ()))


def unreadable_in(records: Sequence[AnyRecord]) -> Unreadable | None:
    """Return the first value of these decoded records that could not be decrypted."""
    fields_by_kind = _fields_by_kind()
    for record in records:
        for name in fields_by_kind[type(record)]:
            value = getattr(record, name)
            if type(value) is Unreadable:
                return value
    return None


def _hidden(record: AnyRecord, unreadable: Unreadable) -> AnyRecord:
    """Put placeholders into a record.

    The placeholder of a text is an ordinary string. Empty `bytes` fields beside it get one too, so
    that `unreadable_in` detects the record.
    """
    values = {name: getattr(record, name) for name in _fields_by_kind()[type(record)]}
    texts = {name: unreadable.text for name, v in values.items() if v and type(v) is str}
    data = {name: unreadable for name, v in values.items() if type(v) is bytes and (v or texts)}
    return replace(record, **texts, **data)


def _without_texts(record: AnyRecord) -> AnyRecord:
    for name in _fields_by_kind()[type(record)]:
        if value := getattr(record, name):
            if type(value) is not str:
                raise KeyMissing("the directory uses encryption, and this engine has no key")
            record = replace(record, **{name: ""})
    return record
