"""No planted bug makes a schedule fire twice, because its run IDs prevent that too."""

from __future__ import annotations

from sim.checkers.real_time import RealTimeChecker


def test_a_time_with_two_runs_is_blamed():
    blamed = []
    checker = RealTimeChecker(blamed.append)

    checker.on_scheduled([1, 2, 3])
    checker.on_scheduled([1, 2, 1])

    assert blamed == ["a schedule has fired twice for one time (TM-8)"]
