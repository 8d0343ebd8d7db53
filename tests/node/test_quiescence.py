"""A node lets its engine quiesce before it ends an epoch (HO-6, HO-7)."""

from __future__ import annotations

import pytest

from fusee.base.format_levels import NEWEST_LEVEL
from fusee.node.quiescence import ENGINE_IS_LATE
from fusee.wire.admin_messages import InterruptedStep
from tests.node.groups import Group


class Change:
    """A raise of the format level on a primary whose engine answers when the test says so."""

    def __init__(self, size: int = 3, grace_s: float = 10) -> None:
        self.group = Group(size)
        self.group.connect()
        self.node = self.group.primary().node
        self.state, self.quiescence = self.node.replica.state, self.node.quiescence
        self.view, self.epoch = self.state.view, self.state.epoch
        self.asked: list[tuple] = []
        self.outcomes: list[bool] = []
        self.quiescence.ask_engine = lambda *request: self.asked.append(request)
        self.quiescence.set_grace(grace_s)
        self.node.change(self.state.table.members, self.outcomes.append, NEWEST_LEVEL)

    def report(self, *cut_off: InterruptedStep) -> None:
        self.asked[-1][2](cut_off)
        self.node.on_quiesced()


def test_the_epoch_ends_only_after_the_engine_has_reported():
    change, step = Change(), InterruptedStep("a/1", "export")
    change.group.times.run(9_000)
    assert (change.state.ending, change.outcomes) == (None, [])

    change.report(step)
    change.group.times.run(100)

    assert [request[:2] for request in change.asked] == [(change.view, 10)]
    assert change.outcomes == [True]
    assert change.quiescence.report_of(change.view).cut_off == (step,)


def test_the_epoch_ends_without_an_engine_that_hangs():
    change = Change(grace_s=1)

    change.group.times.run(2_000)

    assert change.outcomes == [True]
    assert change.quiescence.report_of(change.view) == ENGINE_IS_LATE


def test_a_second_request_shortens_the_grace_period_and_never_lengthens_it():
    change = Change(grace_s=3_600)

    for grace_s in (1, 3_600):
        change.quiescence.set_grace(grace_s)
    change.group.times.run(2_000)

    assert change.outcomes == [True]


@pytest.mark.parametrize("size", [1, 3])
def test_a_withdrawn_change_ends_in_a_new_reign_of_the_same_primary(size):
    change = Change(size)
    change.node.withdraw(change.state.table.members)
    change.group.times.run(5_000)
    assert change.state.view == change.view  # The steps still have their grace period.

    change.report()
    change.group.times.run(1_000)

    assert change.group.primary().node is change.node
    assert (change.state.epoch, change.state.view) == (change.epoch, change.view + size)


def test_a_member_that_fails_during_the_grace_period_stops_no_work():
    change = Change()
    lost = (change.state.slot + 1) % 3
    change.group.isolate(lost)
    change.node.on_disconnected(lost)

    change.report()
    change.group.times.run(1_000)

    assert change.outcomes == [False]
    assert change.group.primary().node is change.node
    assert (change.state.epoch, change.state.view) == (change.epoch, change.view + 3)
