"""What the attributes of a recorded error become: values, snapshots, limits and credentials."""

from __future__ import annotations

import copy
import enum
import os
import sys
import threading
import types
import urllib.error
from contextlib import suppress
from dataclasses import dataclass
from urllib.parse import urlsplit

import msgspec
import pydantic
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import fusee
from fusee.base.limits import PAYLOAD_BYTES_MAX
from fusee.base.run_rules import call_at_level
from fusee.values.failure.credentials import is_credential
from fusee.values.failure.encode import decode_failure, encode_failure, is_error
from fusee.values.failure.snapshot import Snapshot
from tests.support import error_fields as app
from tests.support.failures import raised_by, round_trip

SECRET = "s3cr3t-0123456789abcdef"
calls = []


def field(value):
    return round_trip(app.Declined(reason=value)).reason


class Connection:
    def __init__(self, **attributes):
        vars(self).update(attributes)

    def __repr__(self):
        return f"Connection({', '.join(f'{k}={v!r}' for k, v in vars(self).items())})"

    @property
    def rows(self):
        calls.append("rows")


class Hidden(str):
    def __repr__(self):
        return "Hidden(...)"


# ---------------------------------------------------------------- values


def test_reading_does_not_run_the_hook_of_a_dataclass_again():
    assert field(app.Doubled(2)).amount == 4


def test_a_subclass_of_str_keeps_its_class_and_attributes():
    detail = app.Coded("too short")
    detail.code = "min_length"

    back = field(detail)

    assert (type(back), back, back.code) == (app.Coded, "too short", "min_length")


def test_one_odd_item_does_not_spoil_its_container():
    back = field({"code": 7, "lock": threading.Lock(), "huge": 10**5000})

    assert (back["code"], back["huge"]) == (7, 10**5000)
    assert isinstance(back["lock"], Snapshot)


def test_errors_in_containers_are_one_object_again_and_may_form_cycles():
    inner = KeyError("k")
    error = app.Declined([inner], by_field={"name": [inner]})
    inner.args += (error,)

    back = round_trip(error)

    assert back.args[0][0] is back.by_field["name"][0]
    assert back.args[0][0].args == ("k", back)


def test_an_error_that_is_false_is_still_found_a_second_time():
    class Empty(app.Declined):
        def __len__(self):
            return 0

    empty = Empty()

    first, second = field([empty, empty])

    assert first is second


def test_except_star_finds_an_error_at_the_end_of_a_large_group():
    group = ExceptionGroup("batch", [*map(ValueError, range(500)), KeyError("last")])

    assert round_trip(group).subgroup(KeyError).exceptions[0].args == ("last",)


def test_fields_of_classes_that_only_the_step_imported_read_the_same_on_replay(monkeypatch):
    module = types.ModuleType("imported_by_a_step")
    module.Code = enum.StrEnum("Code", ["FUNDS"], module=module.__name__)
    module.Detail = dataclass(type("Detail", (), {"__annotations__": {"missing": int}}))
    module.Error = type("Error", (OSError,), {})
    module.Detail.__module__ = module.Error.__module__ = module.__name__
    error = module.Error("declined")
    error.code, error.detail, error.type = module.Code.FUNDS, module.Detail(3), "card_error"
    with monkeypatch.context() as patch:
        patch.setitem(sys.modules, module.__name__, module)
        data = encode_failure(error)
        live = decode_failure(data)

    for seen in (live, decode_failure(data)):
        assert (seen.code, seen.code.name, f"{seen.code}") == ("funds", "FUNDS", "funds")
        assert {"funds": 1}[seen.code] == 1
        assert (seen.detail.missing, seen.type) == (3, "card_error")
        assert is_error(seen, "imported_by_a_step.Error")


# ---------------------------------------------------------------- snapshots


def test_a_snapshot_has_the_public_attributes_and_cannot_be_changed():
    connection = Connection(host="db", pool=Connection(size=5), _socket=7)

    back = field(connection)

    assert (back.host, back.pool.size, repr(back)) == ("db", 5, repr(connection))
    assert field(back) == copy.deepcopy(back) == back
    with pytest.raises(AttributeError, match="read-only"):
        back.host = "other"
    with pytest.raises(AttributeError, match=r"no attribute 'rows' \(it has: host, pool\)"):
        _ = back.rows
    assert not hasattr(back, "_socket")
    assert calls == []


def test_a_snapshot_of_a_class_equals_the_class():
    assert field(app.Detail) == app.Detail != field(app.Model)


# ---------------------------------------------------------------- converters


class Money:
    def __init__(self, cents):
        self._cents = cents


class Opaque(Exception):
    def __init__(self, status):
        self.status = lambda: status


def test_a_registered_converter_brings_back_an_attribute_or_a_whole_error():
    fusee.register_type(Money, encode=lambda money: money._cents, decode=Money, stored_as=int)
    fusee.register_type(Opaque, encode=lambda error: error.status(), decode=Opaque)
    error = Opaque(503)
    error.__cause__ = app.Declined(reason={"owed": [Money(5)]})

    back = round_trip(round_trip(error))

    assert back.status() == 503
    assert back.__cause__.reason["owed"][0]._cents == 5


def test_a_converter_that_fails_does_not_hide_the_error():
    fusee.register_type(Money, encode=lambda money: 1 / 0, decode=Money)
    fusee.register_type(Opaque, encode=lambda error: 1 / 0, decode=Opaque)

    back = round_trip(Opaque(503))

    assert isinstance(field(Money(5)), Snapshot)
    assert type(back) is Opaque
    assert "converter" in back.__notes__[0]


# ---------------------------------------------------------------- credentials


@pytest.mark.parametrize(
    "value",
    [
        Connection(api_key=SECRET),
        Connection(_password=SECRET),
        Connection(auth=("user", SECRET)),
        Connection(options={"clientSecret": SECRET}),
        Connection(raw=[(b"Authorization", f"Basic {SECRET}".encode())]),
        Connection(login=app.Login("ann", SECRET)),
        {"headers": {"X-Api-Key": SECRET, "Set-Cookie": f"sid={SECRET}; Path=/"}},
        {"cookies": {"sid": SECRET}},
        app.Login("ann", SECRET),
        Hidden(SECRET),
        pydantic.SecretStr(SECRET),
    ],
    ids=lambda value: type(value).__name__,
)
def test_a_credential_is_in_neither_the_attributes_nor_the_message(value):
    data = encode_failure(app.Declined(value, reason=value))

    assert SECRET.encode() not in data
    assert SECRET not in repr(decode_failure(data).reason)


@pytest.mark.parametrize(
    "value",
    [
        f"postgres://ann:{SECRET}@db/shop",
        f"GET /orders?page=2&access_token={SECRET} failed".encode(),
        [f"rejected: Bearer {SECRET}"],
        urlsplit(f"https://ann:{SECRET}@shop/"),
    ],
    ids=lambda value: type(value).__name__,
)
def test_text_is_masked_everywhere_but_in_the_applications_own_attributes(value):
    of_library = urllib.error.URLError(value)

    for error in (app.Declined(value), app.Declined(reason=Connection(dsn=value)), of_library):
        assert SECRET.encode() not in encode_failure(error)
        assert SECRET not in repr((round_trip(error), vars(round_trip(error))))
    assert field(value) == value


def declined(message, **attributes):
    error = app.Declined(message)
    vars(error).update(attributes)
    return error


@pytest.mark.parametrize(
    "text",
    [
        f"https://shop/orders?page=2&access_token={SECRET}",
        f"postgres://ann:{SECRET}@db/shop",
        f"https://{SECRET}@git/shop",
        f"Bearer {SECRET}",
    ],
)
def test_what_a_message_loses_is_masked_in_the_applications_own_attributes(text):
    shapes = [text, text.encode(), {"found": [text]}, urlsplit(text), SECRET]
    wrapper = declined("the call failed", shapes=shapes)
    wrapper.__cause__ = RuntimeError(f"503 from {text}")

    for error in (declined(f"503 from {text}", shapes=shapes), wrapper):
        assert SECRET.encode() not in encode_failure(error)
        assert SECRET not in repr(vars(round_trip(error)))


def test_a_short_credential_is_masked_only_where_it_is_one():
    url, other = "https://shop/?token=a%2F1&page=2", "https://pay/?token=kept"
    error = declined(f"503 from {url}", url=url, other=other, token="a/1", shelf="a/1")

    found = round_trip(error)

    assert (found.url, found.token) == ("https://shop/?token=***&page=2", "***")
    assert (found.other, found.shelf) == (other, "a/1")


def test_an_older_run_keeps_the_attributes_that_its_replay_may_pass_to_a_step():
    error = declined(url := f"https://shop/?token={SECRET}", url=url)

    assert SECRET.encode() in call_at_level(9 - 1, encode_failure, error)


class Signup(pydantic.BaseModel):
    name: str
    password: pydantic.SecretStr = pydantic.Field(min_length=100)


@pytest.mark.parametrize("password", ["sh0rt", SECRET, SECRET * 3])
@pytest.mark.parametrize("others", [{"name": "ann"}, {}])
def test_a_rejected_password_is_not_recorded(password, others):
    error = raised_by(lambda: Signup(password=password, **others))

    assert password[-5:] in str(error)
    for recorded in (error, RuntimeError(f"no signup: {error!r}")):
        if others or recorded is error:
            assert password[-5:].encode() not in encode_failure(recorded)
    assert round_trip(error).errors()[-1]["input"] == "***"


def test_the_check_finds_the_credential_that_format_level_2_records():
    error = app.Declined(reason=Connection(api_key=SECRET))

    assert SECRET.encode() in call_at_level(2, encode_failure, error)


def test_the_environment_is_not_recorded(monkeypatch):
    monkeypatch.setenv("SHOP_DATABASE", SECRET)

    assert SECRET.encode() not in encode_failure(app.Declined(reason=os.environ))


def test_the_data_of_the_application_is_not_taken_for_credentials():
    problems = {"password": "too short", "token": app.Detail("expired"), "mail": "ann@shop"}

    assert field(problems) == problems


@pytest.mark.parametrize(
    "name",
    ["Retry-After", "WWW-Authenticate", "max_tokens", "NextToken", "token_type", "author", "key"],
)
def test_a_harmless_name_is_not_a_credential(name):
    assert not is_credential(name)


def test_a_password_that_is_an_ordinary_word_does_not_change_the_message():
    error = app.Declined("postgres is down", reason=Connection(password="postgres"))

    back = round_trip(error)

    assert str(back) == "postgres is down"
    assert repr(back.reason) == "Connection(password='***')"


# ---------------------------------------------------------------- limits


def test_a_value_that_is_too_large_is_left_out_whole_and_its_neighbours_stay():
    back = field(Connection(rows_read=list(range(1_000_000)), status=500))

    assert back.status == 500
    assert "too large" in repr(back.rows_read)
    with pytest.raises(TypeError):
        len(back.rows_read)


def shared(make, depth):
    value = "\x00" * 1000
    for _ in range(depth):
        value = make(value)
    return value


class Node:
    def __init__(self, child):
        vars(self).update({f"child_{n}": child for n in range(100)})


def test_a_failure_stays_below_the_limit_of_a_payload_whatever_it_holds():
    cycle = []
    cycle.append(cycle)
    values = [cycle, shared(lambda item: [item], 5000), shared(Node, 10), b"x" * 10_000_000]
    children = [app.Declined(reason=value) for value in values * 300]

    data = encode_failure(ExceptionGroup("many", children))

    assert len(data) < PAYLOAD_BYTES_MAX
    assert [type(child) for child in decode_failure(data).exceptions] == [app.Declined] * 999


# ---------------------------------------------------------------- stored data chooses no code


@dataclass
class Finalized:
    path: str = ""

    def __del__(self):
        calls.append("del")


@dataclass
class Constructed:
    def __new__(cls):
        calls.append("new")

    def __setattr__(self, name, value):
        calls.append("setattr")


class Hooked(msgspec.Struct):
    path: str

    def __post_init__(self):
        calls.append("post_init")


class Lenient(enum.Flag):
    ONE = 1

    @classmethod
    def _missing_(cls, value):
        calls.append("missing")


@pytest.mark.parametrize(
    "name",
    [
        *(
            f"{__name__}:{one}"
            for one in ("Finalized", "Constructed", "Hooked", "Lenient", "field")
        ),
        "threading:Thread",
        "this:s",
    ],
)
def test_stored_data_cannot_import_a_module_or_call_what_it_names(name):
    tags = [
        ["instance", name, None, {"path": "x"}, None],
        ["enum", {"type": name, "attributes": {"name": "X", "value": 8}}],
        ["payload", name, {"$fusee": ["object", name, {"path": "x"}]}],
        ["snapshot", {"type": name, "kind": name}],
    ]
    stored = {"type": "builtins:ValueError", "version": 2, "args": [{"$fusee": t} for t in tags]}

    back = decode_failure(msgspec.json.encode(stored))

    assert len(back.args) == len(tags)
    assert all(isinstance(one, (Snapshot, Constructed)) for one in back.args)
    del back
    assert calls == []
    assert "this" not in sys.modules


@settings(max_examples=200)
@given(st.data())
def test_damaged_bytes_give_an_exception_or_a_decode_error(data):
    invalid = raised_by(lambda: app.Model(unset="x"))
    values = [app.Pair(app.Reason.FUNDS, 1), {1: Connection(a=1.5)}, invalid]
    stored = bytearray(encode_failure(ExceptionGroup("g", [app.Declined(*values)])))
    stored[data.draw(st.integers(0, len(stored) - 1))] = data.draw(st.sampled_from(b"019ax"))

    with suppress(fusee.DecodeError):
        assert isinstance(decode_failure(bytes(stored)), Exception)
