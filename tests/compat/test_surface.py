"""Public names, parameters, commands, routes and metrics are only ever added to."""

from __future__ import annotations

import pytest

from tests.compat.surface import breaks, current_facts, function_facts, recorded_facts


def test_everything_that_was_released_is_still_offered():
    assert breaks(recorded_facts(), current_facts()) == []


def test_each_addition_is_recorded_so_that_it_stays():
    unrecorded = sorted(current_facts() - recorded_facts())

    assert unrecorded == [], "run `python -m tests.compat.surface`"


@pytest.mark.parametrize(
    ("changed", "broken"),
    [
        (lambda run, wait=1, *, limit=0: None, []),
        (lambda run=None, wait=1: None, []),
        (lambda run: None, ["gone: f takes wait", "gone: f takes wait at position 1"]),
        (lambda run, *, wait=1: None, ["gone: f takes wait at position 1"]),
        (lambda run, wait: None, ["new: f takes wait, which is required"]),
        (lambda run, wait=1, *, limit: None, ["new: f takes limit, which is required"]),
    ],
)
def test_the_check_tells_an_addition_from_a_break(changed, broken):
    released = set(function_facts("f", lambda run, wait=1: None))

    assert breaks(released, set(function_facts("f", changed))) == broken
