"""The conversion between group time and real time keeps the order of events (TM-4)."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from fusee.base.clock_corrections import NO_CORRECTIONS, ClockCorrection, ClockCorrections


@st.composite
def corrections(draw):
    entries, at_us, offset_us = [], 100, 0
    for _ in range(draw(st.integers(0, 3))):
        at_us += draw(st.integers(1, 30))
        offset_us += draw(st.integers(1, 30))
        entries.append(ClockCorrection(at_us, offset_us))
    return ClockCorrections(tuple(entries))


@given(corrections(), st.integers(1, 200))
def test_a_real_time_divides_the_log_at_one_point(found, real_us):
    times = [found.real_us(group_us) for group_us in range(400)]

    assert times == sorted(times)
    assert found.first_group_us(real_us) == sum(time < real_us for time in times)
    assert found.last_group_us(real_us) == sum(time <= real_us for time in times) - 1


def test_times_that_a_correction_puts_into_the_future_count_as_just_before_it():
    found = ClockCorrections((ClockCorrection(at_us=160, offset_us=60),))

    assert [found.real_us(at_us) for at_us in (90, 159, 160, 170)] == [90, 99, 100, 110]
    assert NO_CORRECTIONS.real_us(159) == 159
