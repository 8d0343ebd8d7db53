"""A brief jump of the wall clock is ignored, and a lasting one is followed."""

from __future__ import annotations

from fusee.node.commit_log_base import CommitLogBase

YEAR_US = 365 * 86_400 * 1_000_000


class Set:
    """A clock that somebody sets."""

    def __init__(self) -> None:
        self.passed_us = 7 * YEAR_US
        self.ahead_us = 0

    def wall_us(self) -> int:
        return 50 * YEAR_US + self.passed_us + self.ahead_us

    def monotonic_ns(self) -> int:
        return self.passed_us * 1000

    def wait(self, seconds: int) -> None:
        self.passed_us += seconds * 1_000_000


def opened() -> tuple[Set, CommitLogBase]:
    clock = Set()
    log = CommitLogBase(clock, clock.wall_us() - 30 * 86_400_000_000)  # It was closed for a month.
    assert log.now_us() == clock.wall_us()
    return clock, log


def test_a_clock_that_was_years_ahead_for_some_minutes_has_moved_no_time():
    clock, log = opened()
    for _ in range(2):
        clock.ahead_us = 10 * YEAR_US
        for _ in range(9):
            clock.wait(60)
            assert log.now_us() == clock.wall_us() - 10 * YEAR_US
        clock.ahead_us = 0
        clock.wait(60)
        assert log.now_us() == clock.wall_us()


def test_a_clock_that_stays_ahead_is_followed():
    clock, log = opened()
    clock.ahead_us = YEAR_US
    log.now_us()
    clock.wait(601)
    assert log.now_us() == clock.wall_us()


def test_a_jump_is_reported_exactly_while_it_is_ignored(caplog):
    clock, log = opened()
    assert log.ignored_jump_us() == 0
    clock.ahead_us = YEAR_US
    assert log.ignored_jump_us() == YEAR_US  # An idle engine has not read the time yet.
    for _ in range(10):
        log.now_us()
        assert log.ignored_jump_us() == YEAR_US
        clock.wait(60)
    assert log.ignored_jump_us() == 0
    assert log.now_us() == clock.wall_us()
    assert log.ignored_jump_us() == 0

    jumped, followed = caplog.messages
    assert "jumped ahead by 365.0 days" in jumped
    assert "now follows it" in followed


def test_smaller_jumps_that_add_up_to_days_are_not_reported():
    clock, log = opened()
    for _ in range(5):
        clock.ahead_us += 20 * 3_600_000_000
        assert log.ignored_jump_us() == 0
        assert log.now_us() == clock.wall_us()


def test_an_hour_more_and_a_month_without_a_question_are_no_jumps():
    clock, log = opened()
    clock.ahead_us = 3_600_000_000
    assert log.now_us() == clock.wall_us()
    clock.wait(30 * 86_400)
    assert log.now_us() == clock.wall_us()
