"""Messages that differ only in IDs and numbers have one pattern, and others do not."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from fusee.store.error_patterns import PATTERN_CHARS_MAX, pattern_of
from fusee.values.failure.brief import brief_errors
from fusee.values.failure.encode import encode_failure

VALUES = [
    "7",
    "-12.50",
    "1,250,000",
    "order-7731",
    "ch_3MmlLrLkdIwHu7ix",
    "0f8fad5b-d9cb-469f-a165-70867728950e",
    "deadbeefcafe",
    "0x7f3a2c",
    "2026-06-02 14:00:00.25+02:00",
    "10.0.0.7:5432",
    "1, 2, 3",
    "anna.berg+shop@example.com",
]


@pytest.mark.parametrize("value", VALUES)
def test_an_id_or_a_number_becomes_a_star(value):
    assert pattern_of(f"card of {value} was declined.") == "card of * was declined."


@pytest.mark.parametrize(
    ("text", "pattern"),
    [
        ("GET https://shop.test/orders/17?page=2", "GET https://shop.test/orders/*?page=*"),
        ("订单123被拒绝", "订单*被拒绝"),
        ("1 error\n  price\tis missing\n", "* error price is missing"),
        ("'price'", "'price'"),
        ("", ""),
    ],
)
def test_the_words_stay_on_one_line(text, pattern):
    assert pattern_of(text) == pattern


@pytest.mark.parametrize("detail", ["The bank says no. ", "0f8fad5b-d9cb-469f was refused. "])
def test_a_long_message_has_one_pattern_wherever_it_was_cut(detail):
    errors = [ValueError(f"order {10**digits}: {detail * 40}") for digits in range(9)]

    patterns = {pattern_of(brief_errors(encode_failure(error))[0].text) for error in errors}

    assert len(patterns) == 1


@given(st.text(max_size=300))
def test_a_pattern_is_short_and_fits_a_search_field(text):
    pattern = pattern_of(text)

    assert len(pattern) <= PATTERN_CHARS_MAX + len("...")
    assert len(pattern.splitlines()) <= 1
    assert not set(pattern) & set("0123456789\0\t")
