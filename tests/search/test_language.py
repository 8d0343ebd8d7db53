"""The query language: parsing, printing and rejected input."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from fusee.base.errors import BadQuery
from fusee.base.limits import QUERY_BYTES_MAX, QUERY_CONDITIONS_MAX, QUERY_DEPTH_MAX
from fusee.record.attributes import AttributeKind as Kind
from fusee.search.expressions import (
    All,
    AnyOf,
    Compare,
    Instant,
    Not,
    Order,
    QueryField,
    Search,
    as_of,
    text_of,
)
from fusee.search.parser import parse
from fusee.search.resolve import resolve
from tests.support.queries import searches

KNOWN = {
    "Customer": frozenset((Kind.TEXT,)),
    "Total": frozenset((Kind.NUMBER,)),
    "Due": frozenset((Kind.TIME,)),
    "Paid": frozenset((Kind.BOOL,)),
    "Tags": frozenset((Kind.LIST,)),
    "Size": frozenset((Kind.TEXT, Kind.NUMBER)),
}
STATUSES = ("running", "failed", "cancelled", "timed_out")


def resolved(query: str) -> Search:
    return resolve(parse(query), query, KNOWN, STATUSES, now_us=10_000_000)


def compare(name: str, value: object) -> Compare:
    return Compare(QueryField(name), "=", value)  # type: ignore[arg-type]


@given(searches)
def test_the_text_of_a_tree_parses_to_that_tree(search: Search) -> None:
    again = parse(text_of(search))

    assert again == search
    assert text_of(again) == text_of(search)  # 1, 1.0 and True are equal in Python and not here


@given(st.text() | st.text("=<>!()',+- \nABDNORTaxz0159.:T"))
def test_any_text_is_a_query_or_refused_with_a_place_in_it(text: str) -> None:
    place = 0
    try:
        parse(text)
    except BadQuery as error:
        place = error.at

    assert 0 <= place <= len(text)


def test_and_binds_closer_than_or_and_not_closest() -> None:
    a, b, c = (compare(name, 1) for name in "abc")

    assert parse("NOT a = 1 AND b = 1 OR c = 1").where == AnyOf((All((Not(a), b)), c))
    assert parse("NOT (a = 1 AND (b = 1 OR c = 1))").where == Not(All((a, AnyOf((b, c)))))


def test_words_of_the_language_are_fields_where_a_field_stands() -> None:
    search = parse("Order = 1 AND group = 1 order by Order desc")

    assert search.where == All((compare("Order", 1), compare("group", 1)))
    assert search.order == Order(QueryField("Order"), descending=True)


@pytest.mark.parametrize(
    ("query", "place", "says"),
    [
        ("Total = ", 8, "expected a value"),
        ("Total 5", 6, "expected =, !="),
        ("Total = 5 Paid = true", 10, "expected AND, OR"),
        ("(Total = 5", 10, "expected AND, OR or"),
        ('Customer = "anna', 11, "has no closing quote"),
        ("Customer = “anna", 11, "straight quotes"),
        ("Total NOT = 5", 10, "expected IN, BETWEEN"),
        ("Customer = 'anna", 11, "has no closing quote"),
        ("Customer STARTS WITH 5", 21, "a text in quotes"),
        ("started > 2026-06-02 10:00 CET", 10, "neither a number nor a datetime"),
        ("started > 2026-06-02 10:00 PM", 10, "neither a number nor a datetime"),
        ("started > 2026-02-30", 10, "neither a number nor a datetime"),
        ("started > now - 2 months", 16, "no fixed length"),
        ("started > now - 10M", 16, "minutes or months"),
        ("started > now - 1,5h", 16, "decimals or thousands"),
        ("started > now - AND Paid = true", 16, "expected a duration"),
        ("Total = 12a", 8, "neither a number nor a datetime"),
        ("Total = 9223372036854775808", 8, "64 bits"),
        ("Total = 1e999", 8, "too large"),
        ("Total = -" + "1" * 5000, 9, "64 bits"),
        ("closed > now - " + "1" * 5000 + "s", 15, "not a duration"),
        ("Total; DROP TABLE runs", 5, "is not allowed here"),
        ("status = 'running' ORDER started", 19, "expected AND, OR"),
    ],
)
def test_what_does_not_parse_is_shown_at_its_place(query: str, place: int, says: str) -> None:
    with pytest.raises(BadQuery, match=says) as caught:
        parse(query)

    assert caught.value.at == place
    assert str(caught.value).endswith(f"  {query[:100]}\n  {' ' * place}^")


@pytest.mark.parametrize(
    ("query", "says"),
    [
        ("NOT Custmer = 'x'", "no run has 'Custmer'; did you mean Customer?"),
        ("Stats IS NULL", "did you mean status?"),
        ("run.zzz = 1", "none of the fields"),
        ("Total = 'x'", "'Total' is a number, written 12.5; it cannot be compared with a text"),
        ("Paid > true", "no order"),
        ("Tags = 'x'", "Tags CONTAINS"),
        ("Total CONTAINS 'x'", "is not a list"),
        ("Total STARTS WITH 'x'", "needs a text field"),
        ("status = 'runing'", "one of running, failed"),
        ("Size BETWEEN 1 AND 'x'", "the same type"),
        ("Due > '01/02/2026'", "'Due' is a time, written 2026-06-02T14:00Z"),
        ("ORDER BY Tags", "cannot be sorted"),
        ("ORDER BY Size", "its values are texts and numbers"),
        ("ORDER BY workflow", "sorted by started, closed or an attribute"),
        ("GROUP BY Total", "grouped by status, workflow, version, held, state,"),
    ],
)
def test_what_fits_no_run_is_an_error_and_not_an_empty_list(query: str, says: str) -> None:
    with pytest.raises(BadQuery, match=says):
        resolved(query)


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("Total == 5", "Total = 5"),
        ("Total<>5", "Total != 5"),
        ("Total ≥ 5", "Total >= 5"),
        ("Total NOT IN (1, 2)", "Total IS NOT NULL AND NOT Total IN (1, 2)"),
        ("Total not between 1 and 2", "Total IS NOT NULL AND NOT Total BETWEEN 1 AND 2"),
        ("Tags NOT CONTAINS 'a'", "Tags IS NOT NULL AND NOT Tags CONTAINS 'a'"),
        ("id STARTS_WITH 'a'", "id STARTS WITH 'a'"),
        ('Customer = "O\'Hara ""Jr"""', "Customer = 'O''Hara \"Jr\"'"),
        ("Customer IN (“anna”, „ben“, ‘O’Hara’)", "Customer IN ('anna', 'ben', 'O’Hara')"),
        ("STATUS = 'Running' GROUP BY Workflow", "status = 'running' GROUP BY workflow"),
        ("Status IN ('TimedOut', 'CANCELED')", "status IN ('timed_out', 'cancelled')"),
        ("customer IS NULL ORDER BY TOTAL DESC", "Customer IS NULL ORDER BY Total DESC"),
        ("Due > now - 2 hours AND Paid = true", "Due > now - 2h AND Paid = true"),
        ("Due IN (now - 1h 30m,now - 10)", "Due IN (now - 90m, now - 10s)"),
        ("Due > NOW() - INTERVAL '1 day' ORDER BY Due", "Due > now - 1d ORDER BY Due"),
        ("Due BETWEEN now - PT10M AND now", "Due BETWEEN now - 10m AND now"),
    ],
)
def test_other_spellings_are_the_same_query(typed: str, meant: str) -> None:
    assert resolved(typed) == resolved(meant)


@pytest.mark.parametrize("quote", ["", "'", '"'])
@pytest.mark.parametrize(
    ("typed", "hours"),
    [
        ("1970-01-02", 24),
        ("1970-01-02T15:00", 39),
        ("1970-01-02 15:00:00", 39),
        ("1970-01-02 15:00:00Z", 39),
        ("1970-01-02t15:00z", 39),
        ("1970-01-02 15:00 UTC", 39),
        ("1970-01-02 15:00:00.000 +0200", 37),
        ("1970-01-02 15:00-02:00", 41),
        ("1970-01-02+02:00", 22),
    ],
)
def test_a_datetime_is_in_utc_unless_it_has_an_offset(typed: str, hours: int, quote: str) -> None:
    search = resolved(f"Due > {quote}{typed}{quote} ORDER BY Due")

    assert search.where == Compare(QueryField("Due"), ">", Instant(hours * 3_600_000_000))


def test_texts_keep_their_case_and_their_typographic_quotes() -> None:
    assert resolved("customer = '“Anna”'").where == compare("Customer", "“Anna”")


def test_attributes_that_differ_only_in_case_must_be_named_exactly() -> None:
    def among_twins(query: str) -> Search:
        known = dict.fromkeys(("Tier", "tier"), frozenset((Kind.NUMBER,)))
        return resolve(parse(query), query, known, STATUSES, now_us=0)

    assert among_twins("tier = 1").where == compare("tier", 1)
    with pytest.raises(BadQuery, match="'TIER' can be Tier or tier"):
        among_twins("TIER = 1")


def test_moments_are_those_of_the_answer() -> None:
    assert resolved("Due < now - 2s").where == Compare(QueryField("Due"), "<", Instant(8_000_000))
    assert resolved("Due < '1970-01-01T00:00:01Z'") == resolved("Due < 1970-01-01T00:00:01Z")


def test_a_query_as_of_a_moment_has_no_now() -> None:
    query = "NOT a < {0} OR b IN ({0}, 1) AND c BETWEEN {0} AND {0} AND d IS NULL ORDER BY a"

    fixed = as_of(parse(query.format("now - 2s")), 3_000_000)

    assert fixed == parse(query.format("1970-01-01T00:00:01Z"))


def test_a_query_has_bounds() -> None:
    with pytest.raises(BadQuery, match="over the limit"):
        parse("a = '" + "x" * QUERY_BYTES_MAX + "'")
    with pytest.raises(BadQuery, match="more than 100 conditions"):
        parse(" OR ".join(["a = 1"] * (QUERY_CONDITIONS_MAX + 1)))
    with pytest.raises(BadQuery, match="levels deep"):
        parse("(" * (QUERY_DEPTH_MAX + 2))
