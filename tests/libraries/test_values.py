"""Values of numpy, Django, SQLModel and other libraries arrive unchanged, or are refused."""

import enum
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from typing import Any, Optional

import httpx
import numpy as np
import pydantic
import pytest
import pytz
import sqlalchemy
from dateutil import tz
from django.utils.datastructures import MultiValueDict
from django.utils.functional import lazystr
from django.utils.html import conditional_escape
from django.utils.safestring import SafeString, mark_safe
from markupsafe import Markup
from sqlmodel import Field, Relationship, Session, SQLModel, create_engine

from fusee import EncodeError
from fusee.base.run_rules import call_at_level
from fusee.values.codec.payload import codec_for
from tests.support.payload_classes import Point, refused
from tests.support.payload_models import Box, Loose, kept, visible


def arrived(annotation, value):
    return codec_for(annotation, where="value").roundtrip(value)[1]


# ---------------------------------------------------------------- numpy

NUMBERS = np.array([1, 2, 4])


@pytest.mark.parametrize(
    ("annotation", "value", "plain"),
    [
        (int, NUMBERS.sum(), 7),
        (int | None, np.uint64(2**64 - 1), 2**64 - 1),
        (bool, (NUMBERS > 1).any(), True),
        (float, np.float32(0.1), 0.10000000149011612),
        (float, NUMBERS.sum(), 7.0),
        (int | float, np.int8(1), 1),
        (Any, np.float32("inf"), float("inf")),
        (datetime, np.datetime64("2026-06-01T12", "ns"), datetime(2026, 6, 1, 12)),
        (Any, [np.timedelta64(2, "D"), np.datetime64("NaT", "s")], [timedelta(2), None]),
        (str, np.array(["a"])[0], "a"),
        (list[int], list(NUMBERS), [1, 2, 4]),
        (dict[int, float], {np.int64(1): np.float16(0.5)}, {1: 0.5}),
        (Point, Point(NUMBERS.max()), Point(4)),
        (Any, {"mean": np.float64(0.5), "any": np.True_}, {"mean": 0.5, "any": True}),
        (Loose, Loose(anything={"sum": NUMBERS.sum()}), Loose(anything={"sum": 7})),
    ],
)
def test_a_numpy_scalar_arrives_as_the_builtin_that_equals_it(annotation, value, plain):
    assert visible(arrived(annotation, value)) == visible(plain)


@pytest.mark.parametrize("value", [np.float32(0.1), np.float64(2), np.int16(3), np.True_])
def test_a_numpy_scalar_keeps_its_class_where_that_is_the_annotation(value):
    kept(type(value), value)


@pytest.mark.parametrize(
    ("annotation", "value", "words"),
    [
        (int, np.True_, ["expected int"]),
        (int, np.float64(1), ["expected int"]),
        (int, np.timedelta64(1, "ns"), ["timedelta64"]),
        (Any, np.datetime64(1, "ns"), ["datetime64"]),
        (float, np.int64(2**53 + 1), ["not exactly a float"]),
        (list[int], NUMBERS, ["tolist"]),
    ],
)
def test_a_numpy_value_without_an_equal_builtin_is_refused(annotation, value, words):
    refused(annotation, value, *words)


def test_an_older_run_still_has_numpy_integers_refused():
    with pytest.raises(EncodeError, match="int64"):
        call_at_level(1, arrived, int, np.int64(1))


# ---------------------------------------------------------------- Django and time zones


def test_a_zone_of_pytz_arrives_as_the_zone_info_of_its_name():
    repeated = pytz.timezone("Europe/Berlin").localize(datetime(2026, 10, 25, 2, 30), is_dst=False)

    live = arrived(datetime, repeated)

    assert (live.isoformat(), live.tzinfo.key) == ("2026-10-25T02:30:00+01:00", "Europe/Berlin")


@pytest.mark.parametrize("text", [mark_safe("<b>hi</b>"), Markup("<b>hi</b>")])
def test_safe_text_stays_safe(text):
    assert conditional_escape(kept(str, text)) == "<b>hi</b>"
    kept(type(text), text)
    kept(str | None, text)
    kept(Any, {"body": [text]})
    kept(Loose, Loose(anything=text))


def test_plain_text_does_not_become_safe():
    lookalike = {"$fusee": ["exact", "<b>", {"text": "django.utils.safestring:SafeString"}]}

    for annotation in (Any, str | dict[str, Any], dict[str, list[Any]] | str):
        kept(annotation, lookalike)
    refused(SafeString, "<b>", "expected SafeString")


@pytest.mark.parametrize(
    ("annotation", "value", "words"),
    [
        (str, lazystr("hello"), ["lazy string", "str()"]),
        (Any, {"label": lazystr("hello")}, ["lazy string", "label"]),
        (dict[str, Any], MultiValueDict({"a": ["1", "2"]}), ["MultiValueDict"]),
        (datetime, datetime(2027, 1, 1, tzinfo=tz.gettz("Europe/Berlin")), ["ZoneInfo"]),
    ],
)
def test_a_value_that_would_change_is_refused(annotation, value, words):
    refused(annotation, value, *words)


@pytest.mark.parametrize("zone", [tz.tzutc(), tz.tzoffset(None, 3600), tz.tzlocal()])
def test_the_zones_that_botocore_returns_arrive_as_offsets(zone):
    moment = datetime(2027, 1, 1, tzinfo=zone)

    assert arrived(datetime, moment).isoformat() == moment.isoformat()


# ---------------------------------------------------------------- httpx


class Service(pydantic.BaseModel):
    url: str
    _client: httpx.Client = pydantic.PrivateAttr()

    def model_post_init(self, context):
        self._client = httpx.Client(base_url=self.url, verify=False)


def test_a_client_that_the_model_makes_is_made_again_unless_it_was_changed():
    service = Service(url="http://127.0.0.1")
    assert arrived(Service, service)._client.base_url == "http://127.0.0.1"

    service._client.headers["X-Tenant"] = "acme"

    refused(Service, service, "_client")


# ---------------------------------------------------------------- SQLModel


class Rank(enum.Enum):
    CAPTAIN = "captain"
    ROOKIE = "rookie"


class Row(SQLModel, registry=sqlalchemy.orm.registry()):
    pass


class Team(Row, table=True):
    id: int | None = Field(default=None, primary_key=True)
    players: list["Player"] = Relationship(back_populates="team")


class Player(Row, table=True):
    id: int | None = Field(default=None, primary_key=True)
    name: str = Field(default="", alias="fullName")
    rank: Rank = Rank.ROOKIE
    born: date | None = None
    fee: Decimal = Decimal(0)
    photo: bytes = b""
    team_id: int | None = Field(default=None, foreign_key="team.id")
    team: Optional[Team] = Relationship(back_populates="players")  # noqa: UP045


class PlayerUpdate(SQLModel):
    name: str | None = None
    at: datetime | None = None


def captain(**fields):
    return Player(fullName="Ada", rank=Rank.CAPTAIN, born=date(1990, 1, 2), **fields)


@pytest.fixture
def session():
    database = create_engine("sqlite://")
    Row.metadata.create_all(database)
    with Session(database) as session:
        yield session
    database.dispose()


def saved(session, row):
    session.add(row)
    session.commit()
    return row


def test_a_model_without_a_table_keeps_which_fields_were_set():
    kept(PlayerUpdate, PlayerUpdate(at=datetime(2027, 1, 1, tzinfo=UTC)))


@pytest.mark.parametrize("photo", [b"text", b"\x89PNG"])
def test_a_new_row_arrives_with_the_types_of_its_fields_and_can_be_inserted(session, photo):
    row = kept(Player, captain(fee=Decimal("1.50"), photo=photo))

    saved(session, row)

    assert (row.id, row.name, row.rank, row.photo) == (1, "Ada", Rank.CAPTAIN, photo)


def test_a_loaded_row_arrives_and_can_be_merged(session):
    saved(session, captain())
    session.expunge_all()
    loaded = session.get(Player, 1)

    kept(Box[list[Player]], Box[list[Player]](item=[loaded]))
    row = kept(Player, loaded)
    row.name = "Grace"
    session.merge(row)
    session.commit()

    assert (loaded.name, loaded.born) == ("Grace", date(1990, 1, 2))


def test_a_row_that_a_commit_has_expired_is_loaded_while_its_session_is_open(session):
    row = arrived(Player, saved(session, captain()))

    assert (row.id, row.name, row.rank) == (1, "Ada", Rank.CAPTAIN)


def test_an_expired_row_of_a_closed_session_is_refused_instead_of_arriving_empty(session):
    row = saved(session, captain())
    session.close()

    refused(Player, row, "refresh the row", "at id")


def test_a_loaded_relationship_is_refused_until_it_is_dropped(session):
    team = saved(session, Team(players=[captain()]))
    assert len(team.players) == 1

    refused(Team, team, "relationship", "at players")
    session.expire(team, ["players"])

    assert arrived(Team, team).id == 1
