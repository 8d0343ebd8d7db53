"""Which delays of a server's threads count as starvation (PG-9)."""

import pytest

from fusee.node.starvation_timer import StarvationTimer
from tests.support.memory_worlds import ManualClock


@pytest.mark.parametrize(
    ("delays_s", "starved_s"),
    [
        ([(0.5, 0.5)] * 6, 6.0),
        ([(1.0, 0.001)] * 6, 0.0),
        ([(0.5, 0.5)] * 6 + [(0.1, 0.1)], 0.0),
        ([(0.0, 60.0)], 2.5),
    ],
    ids=["both threads", "a busy loop", "a recovery", "one pause"],
)
def test_only_lasting_delays_that_include_the_node_count(delays_s, starved_s):
    clock, posted = ManualClock(), []
    timer = StarvationTimer(posted.append, posted.append, clock)

    for legs_s in delays_s:
        timer.poll()
        for leg_s in legs_s:
            clock.now_us += round(leg_s * 1e6)
            posted.pop()()

    assert timer.starved_ns == starved_s * 1e9
