"""The apply lag is measured on one clock and is never overstated."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from fusee.admin.health.checks import MS, ApplyLagTracker

S = 1000 * MS


def test_a_lag_is_as_old_as_the_oldest_commit_that_is_missing():
    trail = ApplyLagTracker()
    assert trail.sample(90, 90, 0) == 0
    assert trail.sample(90, 95, 1 * S) == 0
    assert trail.sample(90, 99, 2 * S) == 1000
    assert trail.sample(95, 120, 4 * S) == 2000
    assert trail.sample(120, 120, 5 * S) == 0


def test_the_first_work_after_an_hour_is_no_lag_of_an_hour():
    trail = ApplyLagTracker()
    trail.sample(90, 90, 0)

    assert trail.sample(90, 91, 3600 * S) == 0


def test_who_comes_back_has_no_lag_before_it_has_caught_up_once():
    trail = ApplyLagTracker()
    assert trail.sample(10, None, 0) is None
    assert trail.sample(10, 500, 1 * S) is None
    assert trail.sample(499, 900, 2 * S) is None
    assert trail.sample(500, 910, 3 * S) == 1000  # What was committed at 1 s is there.


steps = st.lists(
    st.tuples(st.integers(0, 5), st.integers(0, 5), st.integers(1, 50), st.booleans()), max_size=300
)


@given(steps)
def test_a_lag_is_never_too_long_and_short_by_one_pause_at_most(steps):
    trail = ApplyLagTracker()
    committed_at: list[int] = []  # The moment of each op, from 1 on.
    taken_op = now_ms = looked_ms = pause_ms = 0
    has_caught_up = False
    for committed, taken, took_ms, looks in steps:
        now_ms += took_ms
        committed_at += [now_ms] * committed
        taken_op = min(taken_op + taken, len(committed_at))
        if not looks:
            continue
        pause_ms, looked_ms = max(pause_ms, now_ms - looked_ms), now_ms
        lag_ms = trail.sample(taken_op, len(committed_at), now_ms * MS)
        missing = committed_at[taken_op:]
        true_ms = now_ms - missing[0] if missing else 0
        has_caught_up = has_caught_up or not missing
        if lag_ms is None:
            assert not has_caught_up
        elif len(missing) < 60:  # Beyond the marks that are kept it may be shorter still.
            assert true_ms - pause_ms <= lag_ms <= true_ms
        else:
            assert lag_ms <= true_ms
