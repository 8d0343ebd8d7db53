"""A read is answered only after a quorum confirms the view in which it began (Q-1)."""

from __future__ import annotations

from itertools import permutations

import pytest

from tests.node.groups import Group


@pytest.fixture
def group():
    return Group()


def test_a_question_is_answered_by_a_quorum(group):
    primary = group.primary()
    answers: list[bool] = []
    primary.commit_log.confirm(answers.append)
    assert answers == []
    group.times.run(1)
    assert answers == [True]


def test_a_question_to_a_deposed_primary_is_never_answered_with_yes(group):
    old = group.primary()
    group.isolate(old.slot)
    answers: list[bool] = []
    old.commit_log.confirm(answers.append)
    group.times.run(110)
    old.commit_log.confirm(answers.append)  # There is no quorum to ask by now.
    group.primary(but=old.slot)
    assert answers == []
    group.cut.clear()
    group.times.run(300)

    assert answers == [False, False]


def test_a_question_is_not_confirmed_by_a_later_reign_of_the_same_member(group):
    old = group.primary()
    commit_log, answers = old.commit_log, []
    old.is_deaf = True
    for giver, taker in permutations((old, group.desks[(old.slot + 1) % 3])):
        giver.node.hand_over(taker.slot)
        group.times.run(100)
    assert old.node.snapshot.leading not in (None, commit_log.role)

    commit_log.confirm(answers.append)
    group.times.run(10)
    commit_log.on_snapshot(old.node.snapshot)

    assert answers == [False]
