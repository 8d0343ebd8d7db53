"""`fusee runs update`: its output and its exit codes."""

from __future__ import annotations

import pytest

from tests.embed.messages.test_updates import account
from tests.support.fakes.owners import live


def test_an_update_prints_its_result_and_a_repeated_id_prints_it_again(fusee, tmp_path):
    with live(tmp_path / "data", [account], strict=False) as owner:
        owner.start(account, "a")
        target = ("--dir", tmp_path / "data")

        first = fusee("runs", "update", "a", "add", "2", "--id", "u", *target)
        again = fusee("runs", "update", "a", "add", "3", "--id", "u", *target)
        bare = fusee("runs", "update", "a", "peek", *target)

    assert [(r.exit_code, r.stdout) for r in (first, again, bare)] == [(0, "4\n")] * 3
    assert "already sent with another value" in again.stderr
    shown = fusee("runs", "show", "a", "--journal", "-o", "tsv", *target)
    assert "\tupdate\tadd\t2\t4\t" in shown.stdout
    assert fusee("runs", "update", "a", "peek", *target).exit_code == 4


@pytest.mark.parametrize(
    ("words", "exit_code", "text"),
    [
        (("a", "add", "0"), 1, "rejected: must be positive"),
        (("a", "add", "13"), 1, "update 'add' failed: KeyError"),
        (("a", "add", '"one"'), 5, "update 'add'"),
        (("a", "typo"), 9, "has no update 'typo'"),
        (("b", "add", "1"), 9, "no run has the ID"),
    ],
)
def test_an_update_without_a_result_says_why(fusee, tmp_path, words, exit_code, text):
    with live(tmp_path / "data", [account]) as owner:
        owner.start(account, "a")

        done = fusee("runs", "update", *words, "--dir", tmp_path / "data")

    assert (done.exit_code, done.stdout) == (exit_code, "")
    assert text in done.stderr
