"""`fusee limit`: its output and its exit codes."""

from __future__ import annotations

import json
import re

import pytest

from tests.embed.steps.test_limits import held, one_step, start_all
from tests.support.fakes.owners import live


def test_limits_are_listed_changed_and_reset(fusee, tmp_path):
    held.__init__()
    target = ("--dir", tmp_path)
    with live(tmp_path, [one_step]) as owner:
        owner.call(lambda: start_all(owner.engine, "abc", "single"))

        shown = fusee("runs", "show", "c", *target)
        listed = fusee("limit", "list", "-o", "tsv", *target)
        raised = fusee("limit", "set", "single", "2", "-o", "json", *target)
        slowed = fusee("limit", "set", "rate", "1", "--per", "1h", "--burst", "5", *target)
        reset = fusee("limit", "reset", "rate", "--reason", "over\x1b[2J", *target)
        last_changes = fusee("limit", "list", *target).stdout.splitlines()[-2:]

    assert "1 waits for limit single" in shown.stdout
    assert "single\tconcurrency\t1\t\t\t1\tno\t1\t2" in listed.stdout.splitlines()
    (info,) = json.loads(raised.stdout)["limits"]
    assert (info["size"], info["is_changed"], info["in_use"], info["waiting"]) == (2, True, 2, 1)
    assert " ".join(slowed.stdout.splitlines()[1].split()) == "rate rate 1 3600 5 6 yes 0"
    assert " ".join(reset.stdout.splitlines()[1].split()) == "rate rate 6 60 2 6 no 0"
    assert re.fullmatch(r"rate: reset at .* by .*@.*: over\\x1b\[2J", last_changes[0])
    assert last_changes[1].startswith("single: set size=2 at ")
    assert fusee("limit", "list", *target).exit_code == 4
    assert fusee("runs", "count", *target).stdout.strip() == "3"


@pytest.mark.parametrize(
    ("words", "exit_code", "text"),
    [
        (("set", "pear", "1"), 9, "there is no limit 'pear' (known: pair, "),
        (("set", "pair", "1", "--burst", "2"), 9, "is not a rate limit"),
        (("set", "pair", "many"), 2, "not a valid integer"),
        (("set", "rate", "1", "--per", "soon"), 2, "--per"),
    ],
)
def test_a_wrong_change_says_why(fusee, tmp_path, words, exit_code, text):
    with live(tmp_path, [one_step]):
        refused = fusee("limit", *words, "--dir", tmp_path)

    assert refused.exit_code == exit_code
    assert text in refused.stderr
