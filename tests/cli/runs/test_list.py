"""`fusee runs list --query`, `count`, `watch` and signals to many runs."""

from __future__ import annotations

import json
import os
from contextlib import contextmanager

import pytest

from fusee import Context, Retry, SearchKey, workflow
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.runs.bulk import each
from tests.support.fakes.owners import live
from tests.support.waiting import wait_until

size = SearchKey[int]("Size")


@workflow
async def sized(ctx: Context, number: int) -> int:
    ctx.set_search(size.set(number))
    await ctx.wait_for("go")
    return number


@workflow
async def entity(ctx: Context) -> str:
    word = await ctx.wait_for("go")
    return ctx.continue_as_new() if word == "again" else word


@workflow
async def counts(ctx: Context, left: int) -> int:
    return ctx.continue_as_new(left - 1) if left else 7


def lines_of(result):
    assert result.exit_code == 0, result.output
    return result.stdout.splitlines()


@pytest.fixture
def sizes(tmp_path):
    """An engine with five runs that wait."""
    with live(tmp_path, [sized]) as owner:
        for number in range(5):
            owner.start(sized, f"r{number}", number)
            owner.until_waiting(f"r{number}", 2)
        yield tmp_path, owner


def test_a_query_finds_runs_at_an_owner_and_in_files(fusee, tmp_path):
    with live(tmp_path, [sized]) as owner:
        owner.start(sized, "r7", 7)
        owner.until_waiting("r7", 2)
        asked = ("runs", "list", "--query", "Size > 5", "-o", "json", "--dir", tmp_path)
        from_owner = json.loads(fusee(*asked).stdout)
    from_files = json.loads(fusee(*asked).stdout)

    assert [run["id"] for run in from_owner["runs"]] == ["r7"]
    assert from_owner["runs"][0]["attributes"] == {"Size": 7}
    assert from_files["runs"] == from_owner["runs"]


def call_bank() -> None:
    raise ConnectionError("503\t\x1b[2J" + "x" * 100)


@workflow
async def insistent(ctx: Context) -> None:
    await ctx.options(retry=Retry(None, initial="1h", max="1h")).step(call_bank)


def test_lists_and_counts_show_states_and_errors_at_an_owner_and_in_files(fusee, tmp_path):
    def runs(*arguments):
        return lines_of(fusee("runs", *arguments, "--dir", tmp_path))

    with live(tmp_path, [sized, insistent]) as owner:
        owner.start(sized, "healthy", 7)
        owner.until_waiting("healthy", 2)
        owner.start(insistent, "stuck")
        from_owner = wait_until(
            lambda: runs("list", "--state", "retrying", "-o", "tsv"), lambda rows: len(rows) >= 2
        )

    assert from_owner[1].split("\t")[7:10] == ["retrying", "call_bank", "2"]
    _, stuck, healthy = runs("list")
    assert healthy.split()[-4:] == ["waiting", "-", "-", "-"]
    assert stuck.endswith("ConnectionError: 503\\t\\x1b[2J" + "x" * 52 + "...")
    assert "state: retrying" in runs("show", "stuck")
    counted = runs("count", "--query", "GROUP BY state", "-o", "tsv")
    assert counted == ["STATE\tRUNS", "retrying\t1", "waiting\t1"]


def test_a_list_with_a_limit_says_how_to_go_on(fusee, sizes):
    directory, _ = sizes
    asked = ("runs", "list", "--query", "Size >= 0", "-o", "tsv", "--dir", directory)

    first = fusee(*asked, "--limit", "3")
    cursor = first.stderr.split("--cursor ")[1].strip()
    second = fusee(*asked, "--cursor", cursor)
    other = fusee("runs", "list", "--cursor", cursor, "--dir", directory)

    assert [row.split("\t")[0] for row in lines_of(first)[1:]] == ["r4", "r3", "r2"]
    assert [row.split("\t")[0] for row in lines_of(second)[1:]] == ["r1", "r0"]
    assert "--cursor" not in second.stderr
    assert other.exit_code == 2
    assert "belongs to another query" in other.stderr


@pytest.mark.parametrize("query", ["status = ", "NOT Siez = 1", "Size = 'x'"])
def test_a_query_that_makes_no_sense_is_wrong_usage_and_shows_the_place(fusee, sizes, query):
    directory, _ = sizes

    result = fusee("runs", "list", "--query", query, "--dir", directory)

    assert result.exit_code == 2
    assert f"  {query}\n" in result.stderr
    assert "^" in result.stderr


def test_bytes_that_are_no_text_and_times_that_are_none_are_wrong_usage(fusee, sizes):
    directory, _ = sizes
    wrong = [("list", option, "\udcff") for option in ("--workflow", "--cursor")]
    for seconds in ("inf", "nan", "1e300"):
        wrong += [("list", "--timeout", seconds), ("watch", "r1", "--every", seconds)]

    for *words, option, value in wrong:
        result = fusee("runs", *words, option, value, "--dir", directory)

        assert result.exit_code == 2, (option, value)
        assert f"Invalid value for '{option}'" in result.stderr


def test_runs_are_counted_by_group(fusee, shop_dir):
    with live(shop_dir):
        one = fusee("runs", "count", "--query", "workflow = 'checkout'", "--dir", shop_dir)
        by_status = ("runs", "count", "--query", "GROUP BY status", "--dir", shop_dir)
        table = fusee(*by_status)
        document = json.loads(fusee(*by_status, "-o", "json").stdout)

    assert lines_of(one) == ["2"]
    assert [row.split() for row in lines_of(table)] == [
        ["STATUS", "RUNS"],
        ["completed", "1"],
        ["failed", "1"],
        ["running", "1"],
    ]
    assert document["total"] == 3
    assert {"status": "failed", "runs": 1} in document["groups"]


def test_watching_a_run_ends_with_it_and_says_how(fusee, shop_dir):
    with live(shop_dir):
        completed = fusee("runs", "watch", "order-2", "--dir", shop_dir)
        failed = fusee("runs", "watch", "hopeless", "--dir", shop_dir)
    alone = fusee("runs", "watch", "order-1", "--dir", shop_dir)

    assert lines_of(completed) == ["order-2/1  completed"]
    assert failed.exit_code == 1
    assert "hopeless/1  failed  Declined: as always" in failed.stdout
    assert alone.exit_code == 4
    assert "no run makes progress" in alone.stderr


def test_watching_goes_on_with_the_run_that_continues_another(fusee, tmp_path):
    with live(tmp_path, [counts]) as owner:
        run = owner.start(counts, "a", 2)
        owner.call(run.result)
        watched = fusee("runs", "watch", "a", "--run", "1", "--dir", tmp_path)

    assert lines_of(watched) == ["a/1  continued", "a/2  continued", "a/3  completed"]


def test_watching_goes_past_a_deleted_run_of_a_chain_and_never_to_another_chain(fusee, tmp_path):
    with live(tmp_path, [counts]) as owner:
        owner.call(owner.start(counts, "a", 3).result)
        owner.call(lambda: owner.engine.options(reuse="allow").run(counts, "a", 0))
        fusee("runs", "delete", "a/2", "--dir", tmp_path)
        past = fusee("runs", "watch", "a/1", "--dir", tmp_path)
        fusee("runs", "delete", "a/4", "--dir", tmp_path)
        without_end = fusee("runs", "watch", "a/1", "--dir", tmp_path)

    assert lines_of(past) == ["a/1  continued", "a/3  continued", "a/4  completed"]
    assert "a/2 is gone" in past.stderr
    assert (without_end.exit_code, "a/5" in without_end.stdout) == (9, False)


def test_watching_goes_past_many_deleted_runs_to_the_first_that_is_kept(fusee, tmp_path):
    with live(tmp_path, [counts]) as owner:
        owner.call(owner.start(counts, "a", 5).result)
        owner.call(lambda: owner.engine.options(reuse="allow").run(counts, "a", 1))
        fusee("runs", "delete", "a/2", "a/3", "a/4", "--dir", tmp_path)
        past = fusee("runs", "watch", "a/1", "--dir", tmp_path)
        fusee("runs", "delete", "a/5", "a/6", "a/7", "--dir", tmp_path)
        without_end = fusee("runs", "watch", "a/1", "--dir", tmp_path)

    assert lines_of(past) == ["a/1  continued", "a/5  continued", "a/6  completed"]
    assert "a/2 is gone; run 5 continues it" in past.stderr
    assert (without_end.exit_code, without_end.stdout) == (9, "a/1  continued\n")


async def fails() -> None:
    raise ValueError("not yet")


def test_watching_says_which_attempt_a_step_is_at(start_fusee, tmp_path):
    @workflow
    async def retries(ctx: Context) -> None:
        await ctx.options(retry=Retry(5, initial="1h")).step(fails)

    with live(tmp_path, [retries]) as owner:
        run = owner.start(retries, "a")
        wait_until(lambda: [op.attempt for op in owner.call(run.describe).pending] == [2])
        line = start_fusee("runs", "watch", "a", "--dir", tmp_path).stdout.readline()

    assert line == "a/1  running  waits for step 'fails' (position 1, attempt 2)\n"


def test_a_run_is_watched_and_shown_by_the_name_that_is_printed(fusee, shop_dir):
    with live(shop_dir):
        watched = fusee("runs", "watch", "order-2/1", "--dir", shop_dir)
        from_owner = fusee("runs", "show", "order-2/1", "--dir", shop_dir)
        missing = fusee("runs", "show", "order-2/2", "--dir", shop_dir)
    from_files = fusee("runs", "show", "order-2/1", "--dir", shop_dir)

    assert lines_of(watched) == ["order-2/1  completed"]
    assert lines_of(from_owner)[0] == lines_of(from_files)[0] == "order-2/1  checkout@1  completed"
    assert missing.exit_code == 9


def stopped(error):
    """Return what is told when the third of some runs ends a command."""

    def act(name):
        if name == "r2":
            raise error

    return each((f"r{number}" for number in range(5)), act)


def test_a_command_to_many_that_is_cut_off_says_how_far_it_came(capsys):
    with pytest.raises(KeyboardInterrupt):
        stopped(KeyboardInterrupt())
    assert capsys.readouterr().err == "note: interrupted after 2 runs\n"

    with pytest.raises(CommandFailed, match="after 2 runs, at r2: nobody listens"):
        stopped(CommandFailed(ExitCode.UNAVAILABLE, "nobody listens"))
    with pytest.raises(CommandFailed, match="4 runs done, 1 refused"):
        stopped(CommandFailed(ExitCode.REFUSED, "it is full"))


def test_a_signal_goes_to_all_running_runs_of_a_query_once(fusee, sizes):
    directory, owner = sizes
    asked = ("runs", "signal", "--query", "Size < 3", "go", "--dir", directory)

    careful = fusee(*asked)
    sent = fusee(*asked, "--yes", "--rate", "1000/s", "--id", "x")

    assert careful.exit_code == 2
    assert "3 runs match; add --yes" in careful.stderr
    assert lines_of(sent) == ["signalled 3 runs (durable)"]
    for number in range(3):
        run = owner.engine.get(sized, f"r{number}")
        assert owner.call(lambda run=run: run.result(timeout=300)) == number
    assert lines_of(fusee(*asked, "--yes")) == ["signalled 0 runs (durable)"]
    assert lines_of(fusee("runs", "count", "--query", "status='running'", "--dir", directory)) == [
        "2"
    ]


@contextmanager
def asking(start_fusee, *arguments):
    """Let a command at a terminal come to its question; agree when the block ends."""
    keyboard, terminal = os.openpty()
    with open(keyboard, "wb", buffering=0) as keys, open(terminal, "rb") as stdin:
        process = start_fusee(*arguments, stdin=stdin)
        process.question = ""
        while not process.question.endswith("]"):
            process.question += process.stderr.read(1) or pytest.fail(process.question)
        yield process
        keys.write(b"y\n")
        process.wait(300)


def end(owner, workflow_id):
    run = owner.engine.get(sized, workflow_id)
    owner.call(lambda: run.signal("go"))
    owner.call(lambda: run.result(timeout=300))


def test_a_run_that_comes_to_match_while_somebody_is_asked_is_left_alone(start_fusee, sizes):
    directory, owner = sizes
    end(owner, "r0")

    with asking(start_fusee, "runs", "delete", "--query", "run > 0", "--dir", directory) as command:
        end(owner, "r1")

    assert "1 runs?" in command.question
    assert command.stdout.read() == "deleted 1 runs\n"
    assert owner.call(lambda: owner.engine.count("id = 'r1'")).total == 1


def test_a_run_that_no_longer_matches_is_skipped_and_counted(start_fusee, sizes):
    directory, owner = sizes
    asked = ("runs", "signal", "--query", "Size < 3", "go", "--dir", directory)

    with asking(start_fusee, *asked) as command:
        end(owner, "r1")

    assert (command.returncode, command.stdout.read()) == (0, "signalled 2 runs (durable)\n")
    assert "skipped 1 runs that no longer match" in command.stderr.read()


def test_a_signal_to_many_follows_a_chain_and_spares_a_later_run_of_the_id(start_fusee, tmp_path):
    with live(tmp_path, [entity]) as owner:
        goes_on, ends = owner.start(entity, "goes-on"), owner.start(entity, "ends")
        asked = ("runs", "signal", "--query", "run > 0", "go", '"all"', "--dir", tmp_path)

        with asking(start_fusee, *asked) as command:
            owner.call(lambda: goes_on.signal("go", "again"))
            wait_until(lambda: owner.call(lambda: owner.engine.count("run = 2")).total)
            owner.call(lambda: ends.signal("go", "end"))
            owner.call(ends.result)
            later = owner.call(lambda: owner.engine.options(reuse="allow").start(entity, "ends"))

        assert (command.returncode, command.stdout.read()) == (0, "signalled 1 runs (durable)\n")
        assert "skipped 1 runs that no longer match" in command.stderr.read()
        assert owner.call(goes_on.result) == "all"
        owner.call(lambda: later.signal("go", "its own"))
        assert owner.call(later.result) == "its own"


def test_a_command_goes_on_when_it_has_deleted_the_last_run_with_an_attribute(fusee, shop_dir):
    with live(shop_dir, [sized]) as owner:
        owner.start(sized, "r1", 1)
        end(owner, "r1")
        query = "Size = 1 OR status = 'failed'"

        done = fusee("runs", "delete", "--query", query, "--yes", "--dir", shop_dir)

    assert lines_of(done) == ["deleted 2 runs"]


def test_a_signal_to_many_needs_an_owner_and_a_rate_that_is_one(fusee, shop_dir):
    asked = ("runs", "signal", "--query", "run > 0", "go", "--yes", "--dir", shop_dir)

    assert fusee(*asked).exit_code == 4
    assert fusee(*asked, "--rate", "often").exit_code == 2
    assert fusee(*asked, "--rate", "0.0000001/h").exit_code == 2
    assert fusee("runs", "signal", "order-1", "--dir", shop_dir).exit_code == 2


def test_a_query_from_a_variable_that_is_not_set_signals_nobody(fusee, shop_dir):
    done = fusee("runs", "signal", "--query", "", "go", "--yes", "--dir", shop_dir)

    assert done.exit_code == 2
    assert '"run > 0"' in done.stderr
