"""A group's time follows a correct clock, whichever f of its clocks are wrong."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from fusee.vr import clocks
from fusee.vr.clocks import APART_US_MAX, ROUND_NS_MAX
from fusee.vr.messages import NOTHING, PrepareOk
from fusee.vr.state import Limits, ReplicaState
from sim.protocol.disk import MemberDisk

HOUR_US = 3_600_000_000
NOW_NS = 5_000_000_000_000
UP_US = NOW_NS // 1000
SOUND_US = 50_000


def primary(size: int, clock_us: int) -> ReplicaState:
    """Slot 0 of a group; a clock is how far it is ahead of the true time."""
    state = MemberDisk().replica_state(0, size, Limits())
    state.clock_us = clock_us - UP_US
    return state


def group_us(state: ReplicaState) -> int:
    assert state.clock_us is not None
    return state.time_bounds.bound(state.clock_us + UP_US, NOW_NS)


@st.composite
def groups(draw: st.DrawFn) -> list[int]:
    """Clocks of a group, of which at most f are wrong; slot 0 leads."""
    size = draw(st.sampled_from((3, 5)))
    sound = st.integers(-SOUND_US, SOUND_US)
    found = [draw(sound) for _ in range(size)]
    for slot in draw(st.sets(st.integers(0, size - 1), max_size=size // 2)):
        found[slot] = draw(st.integers(-48 * HOUR_US, 48 * HOUR_US))
    return found


@given(groups())
def test_with_all_clocks_known_no_f_of_them_move_the_time(found):
    state = primary(len(found), found[0])
    for slot, clock_us in enumerate(found):
        clocks.on_report(state, slot, clock_us + HOUR_US * 100, NOW_NS)
    state.clock_us = found[0] + HOUR_US * 100 - UP_US
    assert abs(group_us(state) - HOUR_US * 100) <= APART_US_MAX + SOUND_US


@given(groups(), st.randoms(use_true_random=False))
def test_of_the_clocks_of_a_quorum_the_time_is_never_ahead(found, random):
    faulty = len(found) // 2
    state = primary(len(found), found[0] + HOUR_US * 100)
    for slot in random.sample(range(1, len(found)), faulty):
        clocks.on_report(state, slot, found[slot] + HOUR_US * 100, NOW_NS)
    assert group_us(state) - HOUR_US * 100 <= APART_US_MAX + SOUND_US


def test_clocks_that_agree_leave_the_own_one_as_it_is():
    state = primary(3, HOUR_US)
    for slot, apart_us in ((1, -APART_US_MAX + 1), (2, APART_US_MAX // 2)):
        clocks.on_report(state, slot, HOUR_US + apart_us, NOW_NS)
    assert group_us(state) == HOUR_US


def test_a_clock_that_is_set_while_its_primary_leads_moves_nothing():
    state = primary(3, HOUR_US)
    for slot in (1, 2):
        clocks.on_report(state, slot, HOUR_US, NOW_NS)
    assert state.clock_us is not None
    state.clock_us += 2 * HOUR_US
    assert group_us(state) == HOUR_US + APART_US_MAX


@pytest.mark.parametrize(("round_ns", "counts"), [(ROUND_NS_MAX, True), (ROUND_NS_MAX + 1, False)])
def test_an_answer_that_was_long_on_its_way_says_nothing_of_the_time(round_ns, counts):
    state = primary(3, HOUR_US)
    answer = PrepareOk(
        epoch=1,
        view=1,
        durable=NOTHING,
        head_op=0,
        echo_ns=NOW_NS - round_ns,
        echo_us=HOUR_US,
    )
    clocks.on_answer(state, 1, answer, NOW_NS)
    assert bool(state.clocks_us) is counts


def test_the_clock_that_is_apart_is_named_and_not_those_that_agree():
    state = primary(3, 3 * HOUR_US)
    for slot in (1, 2):
        clocks.on_report(state, slot, HOUR_US, NOW_NS)
    assert clocks.ahead_us(state) == {0: 2 * HOUR_US, 1: 0, 2: 0}
