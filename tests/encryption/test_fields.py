"""Every field that can hold user data is classified."""

from typing import Annotated, get_args, get_origin

import msgspec
import pytest

from fusee.api.requests import REQUESTS
from fusee.record.encryption import fields
from fusee.record.kinds import AnyRecord, Record


def plain(annotation):
    return get_args(annotation)[0] if get_origin(annotation) is Annotated else annotation


def problems(kinds, encrypted, clear):
    found, known = [], set()
    for kind in kinds:
        for field in msgspec.structs.fields(kind):
            entry = f"{kind.__name__}.{field.name}"
            known.add(entry)
            if entry in encrypted and entry in clear:
                found.append(f"{entry} is in both sets")
            elif entry in encrypted and plain(field.type) not in (bytes, str, bytes | None):
                found.append(f"{entry} cannot be encrypted: make it plain bytes")
            elif fields.holds_bytes(field.type) and entry not in encrypted | clear:
                found.append(f"{entry} is not classified")
    return found + [f"{entry} does not exist" for entry in sorted((encrypted | clear) - known)]


def test_every_bytes_field_of_a_record_is_classified():
    assert problems(get_args(AnyRecord), fields.ENCRYPTED, fields.CLEAR) == []


def test_every_bytes_field_of_a_request_that_needs_no_key_is_classified():
    kinds = [kind for kind in REQUESTS if kind.traits.user_data in ("none", "optional")]
    data = {f"{kind.__name__}.{name}" for kind in kinds for name in kind.traits.data_fields}
    clear = {f"{kind.__name__}.{name}" for kind in kinds for name in kind.traits.clear_fields}

    assert problems(kinds, data, clear) == []


class Note(msgspec.Struct):
    text: bytes


@pytest.mark.parametrize("annotation", [bytes, bytes | None, tuple[bytes, ...], list[Note]])
def test_a_forgotten_field_is_reported_and_counts_as_data(annotation):
    kind = msgspec.defstruct("New", [("note", annotation)], bases=(Record,), frozen=True)

    assert problems([kind], set(), set()) == ["New.note is not classified"]
    assert fields.data_fields(kind, set(), set()) == ("note",)
