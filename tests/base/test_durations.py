import decimal
import math
from datetime import UTC, datetime, timedelta, timezone
from fractions import Fraction

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from fusee.base.durations import instant, instant_us, seconds, to_us
from fusee.base.names import check_id, check_name


@pytest.mark.parametrize(
    ("value", "us"),
    [
        ("10m", 600_000_000),
        ("1d", 86_400_000_000),
        ("500ms", 500_000),
        ("1h30m", 5_400_000_000),
        ("1h 30m", 5_400_000_000),
        (" 1.5s ", 1_500_000),
        ("7us", 7),
        ("1w", 604_800_000_000),
        ("-10m", 0),
        ("10 min", 600_000_000),
        ("10min", 600_000_000),
        ("10\N{NO-BREAK SPACE}Minutes", 600_000_000),
        ("1 day", 86_400_000_000),
        ("2 hours", 7_200_000_000),
        ("1H", 3_600_000_000),
        ("1 hour, 30 mins", 5_400_000_000),
        ("1 hr and 30 sec", 3_630_000_000),
        ("310 µs", 310),
        (".5s", 500_000),
        ("+2 weeks", 1_209_600_000_000),
        ("-1 day", 0),
        ("PT10M", 600_000_000),
        ("P1D", 86_400_000_000),
        ("p1dt1h0.5s", 90_000_500_000),
        ("P0Y0M1DT0H0M0S", 86_400_000_000),
        ("1:30:00", 5_400_000_000),
        ("10", 10_000_000),
        (" 0.25 ", 250_000),
        (timedelta(seconds=1.5), 1_500_000),
        (timedelta(-1), 0),
        (3, 3_000_000),
        (0.1, 100_000),
        (-1, 0),
        (0, 0),
    ],
)
def test_durations_in_every_form(value, us):
    assert to_us(value) == us
    assert seconds(value) == us / 1_000_000


@pytest.mark.parametrize(
    "value",
    [math.nan, math.inf, -math.inf, 1e300, 10**400, timedelta.max,
     "9999999d", "", " ", "P", "PT", "P1DT", "1h30",
     "1 min 1 hour", "1 hour and", "nan", "m", "1m1h",
     "1m1m", "ten minutes", "1e3s", "1,5s", "--1s", "١s", "1s" + " " * 200],
)  # fmt: skip
def test_what_is_no_duration_is_refused(value):
    with pytest.raises(ValueError, match=r"duration"):
        to_us(value)


@pytest.mark.parametrize(
    ("value", "ambiguity"),
    [
        ("10M", "minutes or months"),
        ("1y", "no fixed length"),
        ("1 month", "no fixed length"),
        ("P1M", "no fixed length"),
        ("1,5h", "decimals or thousands"),
        ("1,500", "decimals or thousands"),
        ("10:30", "hours and minutes, or minutes and seconds"),
    ],
)
def test_an_ambiguous_duration_is_refused_with_the_ambiguity(value, ambiguity):
    with pytest.raises(ValueError, match=ambiguity):
        to_us(value)


@pytest.mark.parametrize("value", [True, None, b"1s", []])
def test_what_cannot_be_a_duration_is_a_type_error(value):
    with pytest.raises(TypeError, match="duration"):
        to_us(value)


@settings(deadline=None)
@given(st.timedeltas(timedelta(0), timedelta(days=365 * 7000)))
def test_timedeltas_are_exact(value):
    assert timedelta(microseconds=to_us(value)) == value
    assert to_us(str(value)) == to_us(value)


@settings(deadline=None)
@given(st.text(st.sampled_from("0123456789.-+smhduw e,:PTMD"), max_size=12))
def test_any_text_is_a_duration_or_a_value_error(text):
    try:
        assert to_us(text) >= 0
    except ValueError as error:
        assert "duration" in str(error)  # noqa: PT017


@settings(deadline=None)
@given(st.datetimes(), st.integers(-86399, 86399))
def test_instants_are_exact(moment, offset):
    aware = moment.replace(tzinfo=timezone(timedelta(seconds=offset)))
    us = instant_us(aware)
    assert aware - datetime(1970, 1, 1, tzinfo=UTC) == timedelta(microseconds=us)
    if 2 < moment.year < 9998:
        assert instant(us) == aware


def test_moments_that_only_other_time_zones_have_are_the_first_and_the_last_one():
    east, west = (timezone(timedelta(hours=hours)) for hours in (2, -2))
    first, last = datetime.min.replace(tzinfo=UTC), datetime.max.replace(tzinfo=UTC)

    assert instant(instant_us(datetime.min.replace(tzinfo=east))) == first
    assert instant(instant_us(datetime.max.replace(tzinfo=west))) == last


def test_naive_instants_are_refused():
    with pytest.raises(ValueError, match="timezone"):
        instant_us(datetime(2020, 1, 1))
    with pytest.raises(TypeError, match="instant"):
        instant_us("2020-01-01")


@pytest.mark.parametrize("value", ["", " ", "\t\n", "a\0b", "x" * 513, "é" * 257, "\ud800"])
def test_ids_that_cannot_be_found_again_are_refused(value):
    with pytest.raises(ValueError, match="workflow ID"):
        check_id(value)


def test_ids_take_any_other_text():
    for value in ("a", "order/7", "x" * 512, "é" * 256, " a ", "注文"):
        assert check_id(value) == value
    assert check_name("n" * 256) == "n" * 256
    with pytest.raises(ValueError, match="signal name"):
        check_name("n" * 257, "signal name")
    with pytest.raises(TypeError, match="pass a str"):
        check_id(7)


@given(st.floats(0, 1e9))
def test_seconds_are_rounded_exactly_whatever_the_decimal_context(number):
    text = f"{number:.20f}"

    with decimal.localcontext(prec=2, rounding=decimal.ROUND_UP, traps=[decimal.FloatOperation]):
        found = to_us(number), to_us(text), to_us(f"{text}s")

    assert found == tuple(round(Fraction(one) * 1_000_000) for one in (number, text, text))
