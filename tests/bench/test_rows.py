"""Statistics, verdicts and the checks of the machine."""

from __future__ import annotations

import math
from pathlib import Path

import pytest

from bench.harness.machine import IN_MEMORY, NotADisk, check_disk, warning
from bench.harness.raw import RawWrites
from bench.harness.rows import Limit, Row, checked, exit_code, failed_row, no_worse, table
from bench.harness.stats import gaps, p50, p99, unrest
from fusee.io.disk.mounts import find_mount


def row_of(**figures: float) -> Row:
    limits = [
        Limit("ratio", "ratio", at_most=1.2),
        Limit("rate", "rate", at_least=50_000, unit="steps/s"),
    ]
    return Row("planted", "planted", "1", figures, limits)


@pytest.mark.parametrize(
    ("figures", "verdict"),
    [
        ({"ratio": 1.2, "rate": 50_000}, "reached"),
        ({"ratio": 1.1, "rate": 90_000}, "reached"),
        ({"ratio": 1.2001, "rate": 50_000}, "NOT REACHED"),
        ({"ratio": 1.1, "rate": 49_999}, "NOT REACHED"),
        ({"ratio": 1.1}, "NOT REACHED"),
        ({"ratio": math.nan, "rate": 50_000}, "NOT REACHED"),
        ({"ratio": 1.1, "rate": math.inf}, "NOT REACHED"),
    ],
)
def test_a_verdict_follows_from_the_figures(figures: dict[str, float], verdict: str) -> None:
    row = row_of(**figures)
    assert row.verdict == verdict
    assert exit_code([row]) == int(verdict != "reached")
    assert verdict in table([row])


def test_a_ratio_to_a_disturbed_floor_is_no_pass() -> None:
    calm = row_of(ratio=1.1, rate=60_000, raw_unrest=1.3)
    busy = row_of(ratio=1.0, rate=60_000, raw_unrest=40.0)
    assert (calm.verdict, exit_code([calm])) == ("reached", 0)
    assert (busy.verdict, exit_code([busy])) == ("DISTURBED", 1)
    assert unrest([80.0] * 99 + [4000.0]) == 1
    assert unrest([80.0] * 40 + [4000.0] * 60) == 50


def test_a_row_without_bounds_is_reported_and_one_that_broke_fails_the_run() -> None:
    reported = Row("reported", "some figure", "7 µs", {"figure": 7.0})
    broken = failed_row("broken", "Traceback\nKeyError: 'x'")
    assert reported.verdict == "reported"
    assert exit_code([reported]) == 0
    assert broken.verdict == "FAILED"
    assert exit_code([reported, broken]) == 1
    assert "KeyError" in table([reported, broken])


@pytest.mark.parametrize(("is_rate", "accepted", "worse"), [(False, 110, 111), (True, 90, 89)])
def test_a_reported_figure_may_not_get_worse(is_rate: bool, accepted: int, worse: int) -> None:
    limits = [no_worse("figure", 100, is_rate=is_rate)]
    rows = [Row("", "", "", {"figure": value}, limits) for value in (accepted, worse)]
    assert [row.verdict for row in rows] == ["reported", "NOT REACHED"]


def test_the_table_says_which_of_several_bounds_was_missed() -> None:
    text = table([row_of(ratio=1.5, rate=60_000)])
    assert "missed: ratio <= 1.2" in text
    assert "missed: rate" not in text


def test_a_directory_that_does_not_exist_is_refused(tmp_path: Path) -> None:
    with pytest.raises(NotADisk, match="--dir"):
        check_disk(tmp_path / "absent")


def test_memory_is_refused_with_what_to_do() -> None:
    memory = Path("/dev/shm")
    if not memory.is_dir() or find_mount(memory).fs_type not in IN_MEMORY:
        pytest.skip("no file system in memory here")
    with pytest.raises(NotADisk, match="--dir"):
        check_disk(memory)


def test_a_busy_machine_is_warned_of() -> None:
    assert warning(0.01) == ""
    assert "is busy" in warning(0.4)


def test_raw_writes_are_timed_one_by_one(tmp_path: Path) -> None:
    with RawWrites(tmp_path) as raw:
        took = raw.write(5)
        assert len(took) == 5
        assert min(took) > 0
        assert raw.method
    assert list(tmp_path.iterdir()) == []


def test_statistics() -> None:
    assert p50([3, 1, 2]) == 2
    assert p99(range(1, 1001)) == 990
    assert p99(range(1, 101)) == 99
    assert p99([7, 5]) == 7
    assert gaps([1, 4, 9]) == [3, 5]
    assert math.isnan(p50([]))
    assert math.isnan(p99([]))


def test_a_figure_without_samples_fails_its_row_by_name() -> None:
    assert checked(row_of(ratio=p50([]))).problem == "no samples for ratio"
    assert checked(row_of(ratio=1.0)) == row_of(ratio=1.0)
