"""`fusee runs reset` and `fusee runs retry`."""

from __future__ import annotations

import json
import os
import pty

import pytest

from fusee import Context, WorkflowFailed, WorkflowTimedOut, workflow
from tests.embed.runs.test_reset import checkout_of
from tests.support.apps import dev_shop as shop
from tests.support.fakes.owners import live
from tests.support.fakes.payments import Bank, review
from tests.support.waiting import wait_until


def test_a_reset_needs_confirmation_and_works_without_an_engine(fusee, shop_dir):
    def ask(*words):
        return fusee("runs", *words, "--dir", shop_dir)

    refused = ask("reset", "order-2", "--to", "1")
    dry = ask("reset", "order-2", "--to", "1", "--dry-run")
    done = ask("reset", "order-2/1", "--to", "1", "--repeat-effects")

    assert refused.exit_code == 5
    assert "runs again with a new key" in refused.stderr
    assert dry.stdout == done.stdout.replace("started", "would start")
    assert done.stdout.startswith(
        "order-2/2 started from position 1; new keys from 1 on; 1 signals and 0 updates reapplied\n"
    )
    with live(shop_dir) as owner:
        owner.call(owner.engine.get(shop.checkout, "order-2").result)
        assert "reset of run 1 to position 1\n" in ask("show", "order-2").stdout


def test_a_completed_run_shows_its_own_result_after_a_reset(fusee, shop_dir):
    def shown():
        return fusee("runs", "show", "order-2/1", "-o", "json", "--dir", shop_dir).stdout

    with live(shop_dir):
        before = json.loads(shown())["result"]
        fusee(
            "runs",
            "reset",
            "order-2",
            "--to",
            "3",
            "--reapply",
            "none",
            "--repeat-effects",
            "--dir",
            shop_dir,
        )

        assert json.loads(shown())["result"] == before
        keys = "keys: order-2/1/<pos>, from position 3 order-2/2/<pos>"
        assert keys in fusee("runs", "show", "order-2", "--dir", shop_dir).stdout


@pytest.mark.real
@pytest.mark.parametrize(("answer", "exit_code", "runs"), [("y", 0, "2"), ("n", 1, "1")])
def test_a_terminal_is_asked_about_the_effects(
    fusee, start_fusee, shop_dir, answer, exit_code, runs
):
    ours, theirs = pty.openpty()
    try:
        asking = start_fusee("runs", "reset", "order-2", "--to", 1, "--dir", shop_dir, stdin=theirs)
        os.write(ours, f"{answer}\n".encode())
        _, prompt = asking.communicate(timeout=300)
    finally:
        os.close(ours)
        os.close(theirs)

    assert "runs again with a new key\n" in prompt
    assert "reset order-2/1 to position 1?" in prompt
    assert asking.returncode == exit_code
    counted = fusee("runs", "count", "--query", "id = 'order-2'", "--dir", shop_dir)
    assert counted.stdout.strip() == runs


def test_a_bulk_retry_takes_each_failed_id_once(fusee, tmp_path):
    bank = Bank(down={"charge"})
    checkout = checkout_of(bank)
    asked = ("runs", "retry", "--query", "workflow = 'checkout'", "--yes", "--dir", tmp_path)
    with live(tmp_path, [checkout]) as owner:
        runs = [owner.start(checkout, name) for name in "abc"]
        for run in runs:
            with pytest.raises(WorkflowFailed):
                owner.call(run.result)
        bank.down = set()

        one = fusee("runs", "retry", "a", "--dir", tmp_path)
        first, second = fusee(*asked), fusee(*asked)

        assert one.stdout == (
            "a/2 continues run 1 with its keys (durable)\n"
            "  step 'charge' at position 2 has failed and runs again with the same key\n"
        )
        assert first.stdout == "retried 2 runs: 2 moved on, 0 held again, 0 failed again\n"
        assert second.stdout.startswith("retried 0 runs")
        assert "skipped 3 runs that are not the newest" in second.stderr
        for run in runs:
            owner.call(lambda run=run: run.signal(review, True))
            assert owner.call(run.result)[1] == "charge 10"
    assert sorted(set(bank.keys)) == [f"{name}/1/{at}" for name in "abc" for at in (1, 2)]


def test_a_bulk_reset_refuses_the_runs_with_unconfirmed_effects(fusee, shop_dir):
    asked = ("runs", "reset", "--query", "workflow = 'checkout'", "--yes", "--dir", shop_dir)
    with live(shop_dir):
        refused = fusee(*asked, "--to", "1")
        done = fusee(*asked, "--to", "1", "--repeat-effects", "-o", "json")

    assert (refused.exit_code, "0 runs done, 2 refused" in refused.stderr) == (1, True)
    runs = sorted((run["id"], run["ordinal"]) for run in json.loads(done.stdout)["runs"])
    assert runs == [("order-1", 2), ("order-2", 2)]


@pytest.mark.parametrize(
    ("words", "exit_code", "text"),
    [
        (["retry", "order-2"], 5, "has ended as completed"),
        (["retry", "nobody"], 9, "no run has the ID"),
        (["retry"], 2, "expected an ID, or --query"),
        (["reset", "order-1", "--to", "0"], 2, "positions count from 1"),
        (["reset", "order-1", "--to", "9" * 5000], 2, "positions count from 1"),
        (["reset", "order-1", "--to", "99"], 5, "has no position 99"),
        (["reset", "order-1", "--to", "1", "--run", "7"], 9, "there is no run 7"),
    ],
)
def test_bad_requests_are_refused(fusee, shop_dir, words, exit_code, text):
    with live(shop_dir):
        result = fusee("runs", *words, "--dir", shop_dir)

    assert (result.exit_code, text in result.stderr) == (exit_code, True), result.stderr


@workflow(hold_on=(KeyError,))
async def hasty(ctx: Context, has_bug: bool = False) -> str:
    if has_bug:
        raise KeyError
    ctx.sleep("1d")
    return "done"


def test_a_retry_lets_one_run_or_all_go_on_past_a_diagnostic(fusee, tmp_path):
    def retry(*words):
        return fusee("runs", "retry", *words, "--dir", tmp_path)

    def held():
        return fusee("runs", "count", "--query", "held IS NOT NULL", "--dir", tmp_path).stdout

    with live(tmp_path, [hasty]) as owner:
        runs = [owner.start(hasty, name, name == "d") for name in "abcd"]
        wait_until(held, lambda count: count == "4\n")

        misspelt = retry("a", "--accept", "unawaited-operations")
        assert (misspelt.exit_code, "did you mean" in misspelt.stderr) == (2, True)
        assert retry("a", "--accept", "unawaited-operation").exit_code == 0
        assert owner.call(runs[0].result) == "done"
        assert (
            retry("--query", "run > 0", "--accept", "unawaited-operation", "--yes").exit_code == 0
        )

        assert [owner.call(run.result) for run in runs[1:3]] == ["done", "done"]
        assert owner.call(runs[3].describe).control_events == []


def test_a_bulk_retry_takes_timed_out_runs_only_if_the_query_names_them(fusee, tmp_path):
    checkout = checkout_of(Bank())
    with live(tmp_path, [checkout]) as owner:
        run = owner.call(lambda: owner.engine.options(timeout=0.01).start(checkout, "a"))
        with pytest.raises(WorkflowTimedOut):
            owner.call(run.result)

        for query, runs in (("id = 'a'", "1"), ("status = 'timed_out'", "2")):
            fusee("runs", "retry", "--query", query, "--yes", "--dir", tmp_path)
            assert fusee("runs", "count", "--dir", tmp_path).stdout.strip() == runs


def test_a_bulk_retry_that_is_repeated_with_its_id_retries_no_run_twice(fusee, tmp_path):
    checkout = checkout_of(Bank(down={"charge"}))
    asked = ("runs", "retry", "--query", "run > 0", "--yes", "--id", "fix", "--dir", tmp_path)
    with live(tmp_path, [checkout]) as owner:
        run = owner.start(checkout, "a")
        for _ in range(2):
            with pytest.raises(WorkflowFailed):
                owner.call(run.result)
            assert fusee(*asked).exit_code == 0

        assert owner.call(owner.engine.count) == 2


def test_a_reset_to_a_new_id_leaves_the_original_alone(fusee, shop_dir):
    asked = ("runs", "reset", "order-2", "--to", 1, "--new-id", "copy", "--dir", shop_dir)
    with live(shop_dir):
        planned, unconfirmed = fusee(*asked, "--dry-run"), fusee(*asked)
        done, again = (fusee(*asked, "--repeat-effects") for _ in range(2))
        shown = fusee("runs", "show", "copy", "--dir", shop_dir)
        many = fusee(*asked[:2], "--query", "run > 0", *asked[3:])
        counted = fusee("runs", "count", "--query", "id = 'order-2'", "--dir", shop_dir)

    assert planned.stdout.startswith("copy/1 would start from position 1")
    assert done.stdout.startswith("copy/1 started from position 1")
    assert [one.exit_code for one in (unconfirmed, again, many)] == [5, 5, 2]
    assert "the ID 'copy' is in use" in again.stderr
    assert "reset of order-2/1 to position 1" in shown.stdout
    assert counted.stdout == "1\n"
