"""`fusee completion`: its output and its exit codes."""

from __future__ import annotations

import json

import pytest

from tests.embed.messages.test_completions import approval, sent, token_of
from tests.support.fakes.owners import live


@pytest.fixture
def waiting(tmp_path):
    """An engine with a run that waits for its token, that token, and the option that names it."""
    sent.clear()
    with live(tmp_path / "data", [approval]) as owner:
        run = owner.start(approval, "a")
        yield lambda: owner.call(run.result), owner.call(token_of), ("--dir", tmp_path / "data")


def test_a_value_is_checked_and_then_accepted_once(fusee, waiting):
    result, token, target = waiting

    wrong = fusee("completion", "complete", token, '{"amount": true}', *target)
    first = fusee("completion", "complete", token, '{"amount": "1.50"}', *target)
    again = fusee("completion", "complete", token, '{"amount":"1.50"}', "-o", "json", *target)
    other = fusee("completion", "complete", token, '{"amount": "2"}', *target)

    assert [one.exit_code for one in (wrong, first, again, other)] == [5, 0, 0, 5]
    assert "the value of completion 'approval'" in wrong.stderr
    assert first.stdout == "a/1/1: completed\n"
    assert json.loads(again.stdout) == {"operation": "a/1/1", "state": "completed"}
    assert "was already completed" in other.stderr
    assert result() == "Decimal('1.50')"


def test_a_heartbeat_is_shown_and_a_failure_reaches_the_workflow(fusee, waiting):
    result, token, target = waiting

    assert fusee("completion", "heartbeat", token, '{"page": 3}', *target).exit_code == 0
    shown = fusee("runs", "show", "a", *target).stdout
    assert fusee("completion", "fail", token, "no budget", *target).exit_code == 0

    assert "last heartbeat of 1: " in shown
    assert '{"page":3}' in shown
    assert result() == "CompletionFailed: no budget"


def test_a_wrong_token_is_not_found(fusee, waiting):
    _, token, target = waiting
    forged = token[:-4] + ("B" if token[-4] == "A" else "A") + token[-3:]

    for wrong in (forged, token[:-5], "a"):
        assert fusee("completion", "complete", wrong, "1", *target).exit_code == 9


def test_a_token_needs_a_running_engine(fusee, waiting, closed_dir):
    refused = fusee("completion", "fail", waiting[1], "no", "--dir", closed_dir)

    assert refused.exit_code == 4
    assert "only a running engine accepts a token" in refused.stderr


@pytest.fixture
def closed_dir(tmp_path):
    with live(tmp_path / "closed"):
        return tmp_path / "closed"
