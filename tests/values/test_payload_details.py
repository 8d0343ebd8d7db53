"""State that plain JSON does not hold arrives too, or the value is refused by name."""

import collections
import enum
import io
import itertools
import logging
import queue
import threading
from dataclasses import dataclass
from datetime import UTC, datetime, time, timedelta, timezone, tzinfo
from functools import cached_property
from pathlib import PurePath, PureWindowsPath
from typing import Annotated, Any, TypedDict

import msgspec
import pydantic
import pytest
from pydantic import BaseModel, PrivateAttr

from fusee.base.errors import DecodeError, EncodeError
from fusee.base.run_rules import RULES, call_at_level
from fusee.values.codec.exact import is_same_payload, plain_payload
from fusee.values.codec.payload import codec_for, register_classes
from tests.support.payload_classes import Colour, Page, Point, refused
from tests.support.payload_models import (
    BEFORE_SUMMER,
    BERLIN,
    Account,
    Box,
    Guarded,
    Job,
    Loose,
    Meter,
    Patch,
    kept,
    visible,
)

LOOKS_LIKE_A_TAG = {"$fusee": ["exact", {"a": 1}, {"set": []}]}


def encode(annotation, value, level=3):
    return call_at_level(level, codec_for(annotation, where="value").encode, value)


def decode(annotation, data):
    return codec_for(annotation, where="value").decode(data)


def with_tenant(tenant):
    account = Account(name="a")
    account._tenant = tenant
    return account


def test_the_comparison_of_these_tests_sees_what_equality_overlooks():
    for one, other in (
        (Patch(), Patch(phone=None)),
        ([BEFORE_SUMMER], [BEFORE_SUMMER.astimezone(timezone(timedelta(hours=1)))]),
        ({"a": 1, "b": 2}, {"b": 2, "a": 1}),
        (Loose(anything=1), Loose(anything=1.0)),
    ):
        assert one == other
        assert visible(one) != visible(other)


# ---------------------------------------------------------------- time


@pytest.mark.parametrize(
    "moment",
    [
        BEFORE_SUMMER,
        datetime(2026, 10, 25, 2, 30, tzinfo=BERLIN),
        datetime(2026, 10, 25, 2, 30, tzinfo=BERLIN, fold=1),
        datetime(2027, 3, 28, 2, 30, tzinfo=BERLIN),  # The clocks skip this time.
        datetime(1880, 1, 1, tzinfo=BERLIN),  # The offset has seconds.
        datetime(2027, 1, 1, tzinfo=timezone(timedelta(hours=1), "CET")),
        datetime(2027, 1, 1, tzinfo=UTC, fold=1),
    ],
)
def test_a_datetime_keeps_its_zone_wherever_it_stands(moment):
    assert kept(datetime, moment).tzname() == moment.tzname()
    kept(Any, {"at": [moment]})
    kept(datetime | Point | None, moment)
    kept(set[datetime], {moment})
    kept(Page[int], Page([], at=moment))
    kept(Box[dict[str, list[datetime]]], Box[dict[str, list[datetime]]](item={"a": [moment]}))


def test_a_day_later_is_the_same_hour_on_the_wall():
    later = kept(datetime, BEFORE_SUMMER) + timedelta(days=1)

    assert later.isoformat() == "2027-03-28T09:00:00+02:00"


def test_a_time_keeps_its_fold():
    kept(time, time(2, 30, fold=1))


def test_the_instant_is_kept_when_the_rules_of_a_zone_have_changed():
    data = b'{"$fusee":["exact","2027-01-01T09:00:00+03:00",{"zone":"Europe/Berlin"}]}'

    assert decode(datetime, data).isoformat() == "2027-01-01T07:00:00+01:00"


def test_a_zone_that_the_reader_lacks_is_named():
    with pytest.raises(DecodeError, match=r"Mars/Olympus.*tzdata"):
        decode(datetime, b'{"$fusee":["exact","2027-01-01T09:00:00Z",{"zone":"Mars/Olympus"}]}')


class Seasons(tzinfo):
    def utcoffset(self, moment):
        return moment and timedelta(hours=1 + (4 <= moment.month <= 10))

    def dst(self, moment):
        return None


# ---------------------------------------------------------------- models


class Price(BaseModel):
    cents: int

    @pydantic.field_validator("cents")
    @classmethod
    def from_euros(cls, euros):
        return euros * 100


class Owned(BaseModel):
    _owner: Point | None = None
    _colour: Colour = Colour.RED


class Indexed(BaseModel):
    patches: list[Patch]
    _by_name: dict[Any, Any] = PrivateAttr()

    def model_post_init(self, context):
        self._by_name = {patch.nickname: patch for patch in self.patches}


class Frozen(BaseModel, frozen=True):
    size: int = 0


@dataclass
class Envelope:
    patch: Patch
    at: datetime


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (Patch, Patch(nickname="new")),
        (Patch, Patch(phone=None)),
        (Patch | None, Patch()),
        (dict[str, list[Patch]], {"a": [Patch(), Patch(phone="1")]}),
        (Envelope, Envelope(Patch(), BEFORE_SUMMER)),
        (Box[Envelope], Box[Envelope](item=Envelope(Patch(), BEFORE_SUMMER))),
        (Box[tuple[Patch, int]], Box[tuple[Patch, int]](item=(Patch(), 1))),
        (Box[set[Frozen]], Box[set[Frozen]](item={Frozen(), Frozen(size=1)})),
        (Box[int], Box[int].model_construct(item="5")),
        (Account, with_tenant("acme")),
        (Box[Account], Box[Account](item=with_tenant("acme"))),
        (Job, Job(target="prod")),
        (Job, Job(target="prod", dry_run=False)),
        (Price, Price(cents=3)),
        (Loose, Loose(anything=(1, {2}, b"x", BEFORE_SUMMER), other={"a": (1,)})),
        (Loose, Loose(anything=LOOKS_LIKE_A_TAG)),
        (Loose, Loose(anything=[b"\xff", LOOKS_LIKE_A_TAG])),
        (pydantic.RootModel[dict[str, Any]], pydantic.RootModel[dict[str, Any]](LOOKS_LIKE_A_TAG)),
        (dict[str, Any], LOOKS_LIKE_A_TAG),
        (datetime | dict[str, Any], LOOKS_LIKE_A_TAG),
        (Any, LOOKS_LIKE_A_TAG),
        (Meter, Meter(7)),
    ],
)
def test_hidden_state_arrives(annotation, value):
    kept(annotation, value)


def test_a_private_attribute_is_stored_by_its_annotation():
    owned = Owned()
    owned._owner, owned._colour = Point(1), Colour.BLUE

    kept(Owned, owned)


def test_a_default_that_was_changed_in_place_arrives_and_stays_unset():
    class Tags(BaseModel):
        names: list[str] = []

    tags = Tags()
    tags.names.append("x")

    assert kept(Tags, tags).model_fields_set == set()


def test_an_index_that_the_model_makes_still_refers_to_its_fields():
    indexed = kept(Indexed, Indexed(patches=[Patch(nickname="a")]))

    assert indexed._by_name["a"] is indexed.patches[0]
    assert encode(Guarded, Guarded(name="a")) == b'{"name":"a"}'


def test_a_field_added_later_is_unset_and_the_patch_of_a_removed_one_is_ignored():
    class Before(BaseModel):
        kept: int = 0
        removed: datetime

    class After(BaseModel):
        kept: int = 0
        added: int = 5

    after = decode(After, encode(Before, Before(kept=1, removed=BEFORE_SUMMER)))

    assert visible(after) == visible(After(kept=1))


def test_code_with_another_annotation_reads_the_plain_form():
    @dataclass
    class Plain:
        nickname: str | None = None

    class Model(BaseModel):
        at: datetime

    data = encode(Patch, Patch(nickname="new"))

    assert decode(Plain, data) == Plain("new")
    assert decode(Any, data) == decode(dict[str, Any], data) == {"nickname": "new", "phone": None}
    assert decode(Model, encode(Page[int], Page([], at=BEFORE_SUMMER))).at == BEFORE_SUMMER


def test_an_object_that_was_written_without_annotation_is_read_with_one():
    register_classes(Patch, where="workflow 'w'")
    patches = [Patch(nickname="new")]

    assert visible(decode(list[Patch], encode(Any, patches))) == visible(patches)


# ---------------------------------------------------------------- builtins and their subclasses


class Message(TypedDict):
    content: str
    role: str


def test_keys_keep_their_order():
    moved = collections.OrderedDict(a=1, b=2)
    moved.move_to_end("a")

    assert encode(dict[str, int], moved) == b'{"b":2,"a":1}'
    kept(Message, {"role": "user", "content": "hi"})
    kept(tuple[Message, datetime], ({"role": "user", "content": "hi"}, BEFORE_SUMMER))


def test_a_cached_property_is_computed_again():
    @dataclass
    class Square:
        side: int

        @cached_property
        def area(self):
            return self.side**2

    square = Square(3)

    assert square.area == kept(Square, square).area


def test_constraints_are_checked_beside_details():
    positive = Annotated[int, msgspec.Meta(gt=0)]

    kept(tuple[positive, datetime], (1, BEFORE_SUMMER))
    refused(tuple[positive, datetime], (0, BEFORE_SUMMER), ">= 1")


def with_note(base, *args):
    value = type("Noted", (base,), {})(*args)
    value.note = "lost"
    return value


class Unknown(enum.Enum):
    MEMBER = "member"


@pytest.mark.parametrize(
    ("annotation", "value", "words"),
    [
        (Job, Job(target="prod", dry_run=True), ["dry_run", "exclude"]),
        (Box[Job], Box[Job](item=Job(target="prod", dry_run=True)), ["item.dry_run"]),
        (Account, with_tenant(object()), ["_tenant"]),
        (Box[pydantic.SecretStr], Box[pydantic.SecretStr](item="pw"), ["item", "secret"]),
        (Loose, Loose(anything={"a": Unknown.MEMBER}), ["anything['a']", "Unknown"]),
        (Account, Account.model_construct(), ["name", "required"]),
        (datetime, datetime(2027, 1, 1, tzinfo=Seasons()), ["Seasons", "ZoneInfo"]),
        (dict[datetime, int], {BEFORE_SUMMER: 1}, ["key", "zone"]),
        (
            Box[collections.deque],
            Box[collections.deque](item=[]).model_copy(
                update={"item": collections.deque(maxlen=3)}
            ),
            ["item", "deque"],
        ),
        (PurePath, PureWindowsPath("C:/a"), ["PureWindowsPath"]),
        (str, with_note(str, "a"), ["Noted", "'note'"]),
        (float, with_note(float, 1), ["'note'"]),
        (list[int], with_note(list), ["'note'"]),
        (dict[str, int], with_note(dict), ["'note'"]),
    ],
)
def test_state_that_cannot_be_stored_is_refused_by_name(annotation, value, words):
    refused(annotation, value, *words)


@dataclass
class Crawler:
    site: str

    def __post_init__(self):
        self.visits = 0
        self.queue = queue.Queue()


class Sparse(msgspec.Struct, dict=True, omit_defaults=True):
    size: int = 0


def test_attributes_beside_the_fields_arrive():
    for value in (Crawler("a"), Page([]), Sparse()):
        value.visits = 5

        assert kept(type(value), value).visits == 5


def test_an_attribute_that_is_made_from_the_clock_keeps_its_value():
    clock = ["Monday"]

    @dataclass
    class Bill:
        def __post_init__(self):
            self.day = clock[0]

    class Invoice(BaseModel):
        bill: Bill
        _day: str = PrivateAttr(default_factory=lambda: clock[0])

    bill, invoice = encode(Bill, Bill()), encode(Invoice, Invoice(bill=Bill()))
    clock[0] = "Tuesday"

    assert decode(Bill, bill).day == "Monday"
    assert decode(Invoice, invoice)._day == decode(Invoice, invoice).bill.day == "Monday"


def holders_of(make):
    """Return a dataclass and a model that each have an attribute from `make`."""

    @dataclass
    class Plain:
        def __post_init__(self):
            self._state = make()

    class Model(BaseModel):
        _state: Any = PrivateAttr(default_factory=make)

    return Plain, Model


@pytest.mark.parametrize("make", [io.StringIO, itertools.count, object, Seasons])
def test_opaque_state_is_refused_although_the_class_makes_it_again(make):
    for cls in holders_of(make):
        refused(cls, cls(), "_state")


@pytest.mark.parametrize(
    "make",
    [
        threading.RLock,
        threading.Event,
        queue.Queue,
        logging.getLogger,
        collections.deque,
        lambda: {"a": threading.Lock()},
        lambda: pydantic.SecretStr("from the environment"),
    ],
)
def test_locks_and_the_like_are_made_again(make):
    for cls in holders_of(make):
        assert encode(cls, cls()) == b"{}"
        assert type(decode(cls, b"{}")._state) is type(make())


def test_an_excluded_field_from_a_default_factory_is_refused():
    class Stamped(BaseModel):
        day: str = pydantic.Field(default_factory=lambda: "Monday", exclude=True)

    refused(Stamped, Stamped(), "day", "exclude")


class Node(BaseModel):
    child: "Node | None" = None
    note: str = pydantic.Field("", exclude=True)
    _parent: "Node | None" = None

    def model_post_init(self, context):
        nodes_made.append(None)


nodes_made = []


def test_refusing_a_nested_model_does_not_try_every_form_at_every_level():
    node = Node(note="lost")
    for _ in range(8):
        node = Node(child=node)
    nodes_made.clear()

    refused(Node, node, "child." * 8 + "note")
    assert len(nodes_made) < 30


def test_a_model_that_refers_to_its_parent_is_refused():
    node = Node(child=Node())
    node.child._parent = node

    refused(Node, node, "refers to itself")


def test_an_attribute_that_can_be_neither_stored_nor_made_again_is_refused():
    crawler = Crawler("a")
    crawler.queue.put("/about")

    refused(Crawler, crawler, "Queue", "attribute 'queue'")


# ---------------------------------------------------------------- format levels


@pytest.mark.parametrize(
    ("annotation", "value", "released"),
    [
        (Patch, Patch(nickname="new"), b'{"nickname":"new","phone":null}'),
        (Account, with_tenant("acme"), b'{"name":"a"}'),
        (datetime, BEFORE_SUMMER, b'"2027-03-27T09:00:00+01:00"'),
        (Any, BEFORE_SUMMER, b'{"$fusee":["datetime","2027-03-27T09:00:00+01:00"]}'),
        (Message, {"role": "user", "content": "hi"}, b'{"content":"hi","role":"user"}'),
    ],
)
def test_older_levels_write_the_plain_form_and_take_it_for_the_same_value(
    annotation, value, released
):
    exact = encode(annotation, value)

    assert encode(annotation, value, level=2) == released
    assert msgspec.json.decode(plain_payload(exact)) == msgspec.json.decode(released)
    assert is_same_payload(released, exact, RULES[1])
    assert not is_same_payload(released, exact, RULES[3])
    assert not is_same_payload(released, b'"another"', RULES[1])


def test_a_value_that_needs_a_tag_is_refused_at_an_older_level():
    with pytest.raises(EncodeError, match="format level 3"):
        encode(dict[str, Any], LOOKS_LIKE_A_TAG, level=2)


def test_an_enum_member_is_written_the_same_at_every_level():
    start = enum.Enum("Start", {"SPRING": BEFORE_SUMMER})

    assert encode(start, start.SPRING) == encode(start, start.SPRING, level=1)
    assert decode(start, encode(start, start.SPRING, level=1)) is start.SPRING


def test_a_value_without_details_has_no_tag():
    assert encode(Patch, Patch(nickname="a", phone="1")) == b'{"nickname":"a","phone":"1"}'
    assert encode(datetime, datetime(2027, 1, 1, tzinfo=UTC)) == b'"2027-01-01T00:00:00Z"'


def test_a_key_that_passed_its_constraint_unchecked_is_read_on_replay():
    codec = codec_for(dict[Annotated[str, msgspec.Meta(max_length=2)], int], where="the result")

    data, live = codec.roundtrip({"abc": 1})

    assert codec.decode_stored(data) == live == {"abc": 1}
