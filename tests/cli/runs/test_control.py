"""`fusee runs cancel`, `terminate`, `pause` and `resume`, and the start's options for the run."""

from __future__ import annotations

import json
import re

import pytest

from fusee import WorkflowCancelled
from fusee.client.actor import process_user
from tests.support.apps import dev_shop as shop
from tests.support.fakes.owners import live


def info_of(fusee, directory, name):
    return json.loads(fusee("runs", "show", name, "-o", "json", "--dir", directory).stdout)["run"]


def test_a_cancellation_without_an_engine_is_delivered_when_the_code_is_back(fusee, shop_dir):
    asked = ("runs", "cancel", "order-1", "--reason", "customer asked", "--dir", shop_dir)

    first, second = fusee(*asked), fusee(*asked)

    assert first.stdout == "requested the cancellation of order-1/1 (durable)\n"
    assert second.stdout == "order-1/1 was already asked to cancel\n"
    shown = fusee("runs", "show", "order-1", "--dir", shop_dir).stdout
    assert "state: waiting, cancel requested\n" in shown
    assert ": customer asked\n" in shown
    with live(shop_dir) as owner, pytest.raises(WorkflowCancelled, match="customer asked"):
        owner.call(owner.engine.get(shop.checkout, "order-1").result)


def test_pause_resume_and_terminate_report_what_changed(fusee, shop_dir):
    def ask(*words):
        return fusee("runs", *words, "--dir", shop_dir)

    with live(shop_dir):
        assert ask("resume", "order-1").stdout == "order-1/1 is not paused\n"
        assert ask("pause", "order-1/1").stdout == "paused order-1/1 (durable)\n"
        assert "state: paused\n" in ask("show", "order-1").stdout
        assert "cleans up only after `fusee runs resume`" in ask("cancel", "order-1").stderr
        ended = ask("terminate", "order-1", "--reason", "dup", "-o", "json")

    assert json.loads(ended.stdout) == {
        "action": "terminate",
        "runs": [{"id": "order-1", "run": 1, "changed": True}],
    }
    info = info_of(fusee, shop_dir, "order-1")
    assert (info["status"], info["close_reason"], info["paused"]) == ("terminated", "dup", False)


@pytest.mark.parametrize(
    ("words", "exit_code", "text"),
    [
        (["order-2"], 5, "order-2/1 has already ended as completed"),
        (["nobody"], 9, "no run has the ID"),
        (["order-2", "nobody", "order-1"], 1, "1 runs done, 2 refused"),
        ([], 2, "expected IDs, or --query"),
        (["order-1", "--query", "run > 0"], 2, "expected IDs, or --query"),
        (["order-1", "--reason", "x" * 1001], 2, "at most 1,000 characters"),
        (["--query", "run > 0"], 2, "1 runs match; add --yes to terminate them"),
    ],
)
def test_refusals_have_their_exit_codes(fusee, shop_dir, words, exit_code, text):
    with live(shop_dir):
        refused = fusee("runs", "terminate", *words, "--dir", shop_dir)

    assert (refused.exit_code, text in refused.stderr) == (exit_code, True)


def test_a_query_selects_the_open_runs_that_match(fusee, shop_dir):
    def ask(verb, query):
        return fusee("runs", verb, "--query", query, "--yes", "--rate", "999/s", "--dir", shop_dir)

    with live(shop_dir) as owner:
        runs = [owner.start(shop.checkout, f"order-{number}", "tea") for number in (3, 4)]

        assert ask("pause", "id = 'order-3'").stdout == "paused 1 runs (durable)\n"
        assert ask("resume", "run > 0").stdout == "resumed 1 runs (durable); 2 needed no change\n"
        assert "cancellation of 2 runs" in ask("cancel", "id != 'order-1'").stdout

        for run in runs:
            with pytest.raises(WorkflowCancelled):
                owner.call(run.result)
        assert info_of(fusee, shop_dir, "order-1")["status"] == "running"


def test_start_takes_a_delay_a_timeout_and_a_memo(fusee, shop_dir):
    start = ("runs", "start", "checkout", "later", '{"sku": "tea"}', "--dir", shop_dir)
    with live(shop_dir):
        assert "expected a JSON object" in fusee(*start, "--memo", "[1]").stderr
        assert fusee(*start, "--run-timeout", "0").exit_code == 2

        fusee(*start, "--delay", "2h", "--run-timeout", "30d", "--memo", '{"ticket": "T-7"}')

    shown = fusee("runs", "show", "later", "--dir", shop_dir).stdout
    for line in ('memo: {"ticket":"T-7"}\n', "delayed until: ", "deadline: ", "journal: 0 "):
        assert line in shown


def test_a_run_shows_the_user_and_the_reason_of_each_command(fusee, shop_dir, caplog):
    def ask(*words):
        done = fusee("runs", *words, "--dir", shop_dir)
        assert done.exit_code == 0, done.stderr
        return done.stdout

    caplog.set_level("INFO", "fusee.audit")
    with live(shop_dir):
        ask("reset", "order-1", "--to", "1", "--repeat-effects", "--reason", "bad\x1b[2J quote")
        ask("signal", "order-1", "note", "1", "--reason", "by phone")
        ask("terminate", "--query", "id = 'order-1'", "--yes")
        ask("delete", "order-1/1", "--reason", "old")

    shown, me = ask("show", "order-1"), process_user()
    assert re.findall(rf"(?m)^(.*) at .* by {re.escape(me)}(.*)", shown) == [
        ("reset", ": bad\\x1b[2J quote"),
        ("signal note", ": by phone"),
        ("terminate", ""),
    ]
    assert f"{me!r} has deleted run 'order-1/1', with the reason 'old'" in caplog.text
    gone = fusee("runs", "show", "order-1/1", "--dir", shop_dir).stderr
    assert re.search(f"{re.escape(repr(me))} deleted it at .*, with the reason 'old'", gone)
