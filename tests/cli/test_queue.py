"""`fusee queue`, and the options of queues in `fusee runs start` and `fusee schedule create`."""

from __future__ import annotations

import json

import pytest

from tests.embed.runs.test_debounce import slow
from tests.embed.runs.test_queues import job
from tests.support.fakes.owners import live


def test_runs_are_queued_and_their_queue_is_listed_and_changed(fusee, tmp_path):
    target = ("--dir", tmp_path)
    with live(tmp_path, [job]):
        paused = fusee("queue", "pause", "keyed", *target)
        for name, key, priority in [("a", "x", "0"), ("b", "x", "7"), ("c", "y", "-1")]:
            options = "--queue", "keyed", "--queue-key", key, "--priority", priority
            assert fusee("runs", "start", "job", name, *options, *target).exit_code == 0
        shown = fusee("runs", "show", "b", *target)
        changed = fusee(
            "queue", "set", "keyed", "--rate", "5", "--per", "1m", "--burst", "3", *target
        )
        fusee("queue", "resume", "keyed", *target)
        listed = fusee("queue", "list", "-o", "tsv", *target)
        query = "run.queue = 'keyed' AND state = 'queued'"
        waiting = fusee("runs", "list", "--query", query, "-o", "tsv", *target)
        reset = fusee("queue", "reset", "keyed", "-o", "json", *target)

    assert paused.stdout.splitlines()[1].split()[:2] == ["keyed", "paused"]
    assert "keyed, priority 7" in shown.stdout
    assert " ".join(changed.stdout.splitlines()[1].split()) == "keyed paused 3 0 0 0 3 1 5 60 3 yes"
    assert "keyed\topen\t1\t2\t0\t0\t3\t1\t5\t60\t3\t\tyes" in listed.stdout.splitlines()
    assert [line.split("\t")[0] for line in waiting.stdout.splitlines()[1:]] == ["a"]
    assert json.loads(reset.stdout)["queues"][0]["rate"] is None
    assert fusee("queue", "list", *target).exit_code == 4


def test_a_debounced_start_says_what_it_has_done(fusee, tmp_path):
    def start(name, *options):
        words = "runs", "start", "slow", name, '{"text": "t"}', *options, "--dir", tmp_path
        return fusee(*words).stdout.strip()

    with live(tmp_path, [slow]):
        said = [start("a", "--debounce", "1h"), start("a", "--debounce", "1h")]
        said += [start("b"), start("b", "--debounce", "1h")]

    assert said == [
        "started a/1 (durable)",
        "replaced the input of a/1 (durable)",
        "started b/1 (durable)",
        "a run with this input follows b/1 (durable)",
    ]


def test_a_schedule_puts_its_runs_in_a_queue(fusee, tmp_path):
    target = ("--dir", tmp_path)
    with live(tmp_path, [job]):
        fusee(
            "schedule",
            "create",
            "s",
            "--workflow",
            "job",
            "--every",
            "1d",
            "--queue",
            "one",
            *target,
        )
        fusee("schedule", "trigger", "s", *target)

        assert "one, priority 0" in fusee("runs", "show", "s@manual-1", *target).stdout


@pytest.mark.parametrize(
    ("words", "exit_code", "text"),
    [
        ("queue pause pear", 9, "there is no queue 'pear' (known: keyed, "),
        ("queue set one", 2, "at least one bound"),
        ("queue set one --concurrency 0", 2, "--concurrency"),
        ("runs start job a --queue pear", 9, "there is no queue 'pear'"),
        ("runs start job a --priority 3", 9, "need a queue"),
        ("runs start job a --queue one --priority 5000", 2, "--priority"),
        ("runs start job a --debounce 1s --delay 1s", 2, "leave out the delay"),
    ],
)
def test_wrong_input_says_why(fusee, tmp_path, words, exit_code, text):
    with live(tmp_path, [job]):
        refused = fusee(*words.split(), "--dir", tmp_path)

    assert refused.exit_code == exit_code
    assert text in refused.stderr
