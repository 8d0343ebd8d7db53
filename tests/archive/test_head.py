"""Which points a head can restore, and which of its bases expire."""

from __future__ import annotations

import pytest

from fusee.archive.errors import ArchiveError
from fusee.archive.head import Base, Head, Position, RestorePoint, choose_span


def at(op):
    return Position(op, bytes([op]) * 16, op * 1000)


def base(op):
    return Base(f"base-{op}", at(op), op * 1000, 1, 1, b"")


def head_with_gap():
    """Bases at 10 and 20, the log up to 30, a gap, and a base at 40 with the log up to 50."""
    head = Head(bytes(16), 1, 4, (base(10),), at(30), 7).with_base(base(20)).with_base(base(40))
    return Head(bytes(16), 1, 4, head.bases, at(50), 9)


@pytest.mark.parametrize(
    ("point", "base_op", "end_op"),
    [
        (RestorePoint(), 40, 50),
        (RestorePoint(op=10), 10, 30),
        (RestorePoint(op=19), 10, 30),
        (RestorePoint(op=30), 20, 30),
        (RestorePoint(op=50), 40, 50),
        (RestorePoint(ts_us=29_999), 20, 30),
        (RestorePoint(ts_us=40_000), 40, 50),
        (RestorePoint(ts_us=99_000), 40, 50),
    ],
)
def test_a_restore_starts_from_the_newest_base_before_its_point(point, base_op, end_op):
    span = choose_span(head_with_gap(), point)

    assert (span.base.at.op, span.end.op) == (base_op, end_op)


@pytest.mark.parametrize(
    "point",
    [
        *(RestorePoint(op=op) for op in (9, 31, 39, 51)),
        *(RestorePoint(ts_us=t) for t in (9, 35_000)),
    ],
)
def test_a_point_outside_the_ranges_is_refused_with_the_ranges(point):
    with pytest.raises(ArchiveError, match=r"from op 10 .* to op 30 .*; from op 40 .* to op 50"):
        choose_span(head_with_gap(), point)


def test_an_older_base_cannot_restore_across_a_gap():
    assert choose_span(head_with_gap(), RestorePoint(op=25), base_op=10).base.at.op == 10
    with pytest.raises(ArchiveError, match="does not cover"):
        choose_span(head_with_gap(), RestorePoint(), base_op=20)


@pytest.mark.parametrize(
    ("oldest_us", "kept"),
    [(0, [10, 20, 40]), (19_999, [10, 20, 40]), (20_000, [20, 40]), (10**9, [40])],
)
def test_expiry_keeps_the_base_that_the_oldest_point_needs(oldest_us, kept):
    assert [one.at.op for one in head_with_gap().without_expired(oldest_us).bases] == kept


def test_a_position_without_a_time_shows_none():
    assert str(Position(2, b"", 0)) == "op 2 (no runs yet)"
    assert str(Position(2, b"", 1_000_000)) == "op 2 (1970-01-01T00:00:01.000000Z)"
