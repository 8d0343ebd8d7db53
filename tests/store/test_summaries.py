"""Summaries depend on the journals alone, cost nothing where they can, and are checked."""

from __future__ import annotations

import sqlite3
from contextlib import closing

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from fusee.base.errors import RunStoreDamaged
from fusee.engine.projection import summary
from fusee.engine.projection.fold import no_pause
from fusee.engine.reports.list_types import ListRequest
from fusee.record.group import CLOSES, encode_records
from fusee.record.kinds import (
    Action,
    AttemptFailed,
    Closed,
    Completed,
    Configured,
    Controlled,
    Finishing,
    OpKind,
    Outcome,
    Queued,
    QueueOptions,
    QueueStage,
    Scheduled,
    Stage,
    Status,
)
from fusee.store import derived
from fusee.store.checkpoint.export import StoreBuilder, read_chunks
from fusee.store.location import FileLocation, MemoryLocation
from fusee.store.rows import PAGE, journals_of
from fusee.store.search.executor import SearchExecutor
from fusee.store.summaries import check_summaries
from fusee.store.validation import open_database
from fusee.values.failure.encode import encode_failure
from sim.store.run_log import GROUP_ID, T0, RunLog

HOUR_US = 3_600_000_000
DOWN = encode_failure(ConnectionError("503"))


def call(log, name, position=1):
    log.add(name, Scheduled(position, OpKind.STEP, f"step{position}", log.now_us))


def fail_attempt(log, name, position=1, attempt=1, failure=DOWN):
    log.add(name, AttemptFailed(position, attempt, log.now_us, failure, T0 + HOUR_US, T0))


def fail_run(log, name, failure=DOWN):
    log.add(name, Closed(Status.FAILED, log.now_us, failure), marks=CLOSES)
    log.runs[name, log.ordinals[name]].closed_us = log.now_us


def start_retrying(log, name, failure=DOWN):
    log.start(name)
    call(log, name)
    fail_attempt(log, name, failure=failure)


def store_of(log, place=None):
    log.seal()
    database = open_database(place or MemoryLocation(), GROUP_ID, base_op=0)
    database.apply(log.batches, is_savepoint=True)
    return closing(database)


def rows_of(database, query=""):
    return SearchExecutor(database.connection).find(ListRequest(query), {}, T0).rows


def groups_of(database, query):
    return SearchExecutor(database.connection).count(ListRequest(query), {}, T0).groups


def scrub(database):
    if runs := list(journals_of(database.connection, PAGE, (0, 1000))):
        check_summaries(database.connection, 0, runs, no_pause)


def summary_count(database):
    return database.connection.execute("SELECT count(*) FROM summaries").fetchone()[0]


def act(log, name, action, position):
    now_us = log.now_us
    if not log.is_open(name):
        if action == "delete" and name in log.ordinals:
            log.delete(name, max(1, log.ordinals[name] - position % 2))
        else:
            log.start(name)
        return
    records = {
        "succeed": Completed(position, Outcome.VALUE, now_us),
        "give up": Completed(position, Outcome.FAILURE, now_us, DOWN, attempt=3),
        "delay": Configured(now_us, now_us + HOUR_US),
        "pause": Controlled(Action.PAUSE, now_us),
        "resume": Controlled(Action.RESUME, now_us),
        "finish": Finishing(Stage.MAIN_ENDED, now_us),
    }
    if action in records:
        log.add(name, records[action])
    elif action == "call":
        call(log, name, position)
    elif action == "retry":
        fail_attempt(log, name, position, attempt=len(log.batches) + 1)
    elif action == "park":
        log.park(name, T0 + position * HOUR_US)
    elif action == "fail":
        fail_run(log, name)
    else:
        log.close(name)


ACTIONS = (
    *("call", "call", "call", "retry", "retry", "succeed", "give up", "delay", "pause", "resume"),
    *("finish", "park", "fail", "delete"),
)


@settings(max_examples=50, deadline=None)
@given(
    st.lists(
        st.tuples(
            st.sampled_from("ab"), st.sampled_from(ACTIONS), st.integers(1, 2), st.booleans()
        ),
        min_size=10,
        max_size=40,
    )
)
def test_summaries_do_not_depend_on_transactions_or_on_how_a_store_was_made(story):
    log = RunLog()
    with closing(open_database(MemoryLocation(), GROUP_ID, base_op=0)) as followed:
        for name, action, position, ends_transaction in story:
            act(log, name, action, position)
            log.seal()
            if ends_transaction:
                followed.apply(log.batches[followed.state.applied_op :])
                scrub(followed)
        followed.apply(log.batches[followed.state.applied_op :])
        builder = StoreBuilder(MemoryLocation())
        for chunk in list(read_chunks(followed.connection)):
            builder.add(chunk)

        with store_of(log) as at_once, closing(builder.finish()) as copied:
            rows = rows_of(followed)
            assert rows == rows_of(at_once) == rows_of(copied)
            scrub(at_once)
        for state in {row.state for row in rows} - {None}:
            assert rows_of(followed, f"state = '{state}'") == [r for r in rows if r.state == state]


def test_parked_runs_are_counted_exactly_and_need_no_row_if_they_only_wait():
    log = RunLog()
    for number in range(1500):
        log.start(f"waits-{number}")
        log.park(f"waits-{number}")
        start_retrying(log, f"retries-{number}")
        log.park(f"retries-{number}", T0 + HOUR_US)

    with store_of(log) as database:
        assert groups_of(database, "GROUP BY state") == {"waiting": 1500, "retrying": 1500}
        assert groups_of(database, "state = 'retrying' GROUP BY step") == {"step1": 1500}
        assert groups_of(database, "state = 'waiting' GROUP BY step") == {None: 1500}
        assert summary_count(database) == 1500


def test_a_parked_run_does_not_retry_a_step_for_which_it_has_no_timer():
    log = RunLog()
    start_retrying(log, "cancelled it")
    log.park("cancelled it", T0 + 2 * HOUR_US)

    with store_of(log) as database:
        assert [(row.state, row.error) for row in rows_of(database)] == [("waiting", None)]


def test_a_chain_of_steps_has_no_row_and_only_its_last_turn_is_decoded(monkeypatch):
    decoded, decode = [], summary.decode_records
    monkeypatch.setattr(summary, "decode_records", lambda turn: decoded.append(1) or decode(turn))
    log = RunLog()
    log.start("chain")
    for position in range(1, 500):
        ended = Completed(position, Outcome.VALUE, T0)
        log.add("chain", ended, Scheduled(position + 1, OpKind.STEP, "next", T0))

    with store_of(log) as database:
        assert (len(decoded), summary_count(database)) == (1, 0)
        assert [row.state for row in rows_of(database)] == ["active"]


@pytest.mark.parametrize(
    "query",
    ["state = 'retrying'", "attempt > 1", "step = 'step1'", "error_type = 'ConnectionError'"],
)
def test_the_work_of_finding_retrying_runs_does_not_grow_with_finished_runs(query):
    def work(finished):
        log, taken = RunLog(), []
        start_retrying(log, "stuck")
        log.seal()
        for number in range(finished):
            log.start(f"{number}")
            log.close(f"{number}")
            log.start(f"{number}")
            fail_run(log, f"{number}", encode_failure(KeyError()))
        with store_of(log) as database:
            database.connection.set_progress_handler(lambda: taken.append(1), 10)
            assert [row.id for row in rows_of(database, query)] == ["stuck"]
        return len(taken)

    assert work(1000) <= 1.2 * work(10)


@pytest.mark.parametrize(
    ("record", "state"),
    [
        (AttemptFailed(1, 1, T0, DOWN, T0 + HOUR_US, T0), "retrying"),
        (Controlled(Action.PAUSE, T0), "paused"),
        (Finishing(Stage.MAIN_ENDED, T0), "finishing"),
        (Queued(T0, QueueStage.WAITING, QueueOptions("reports")), "queued"),
    ],
)
def test_a_notable_record_counts_although_a_call_of_a_step_follows(record, state):
    log = RunLog()
    log.start("run")
    call(log, "run")
    log.add("run", record)
    call(log, "run", 2)

    with store_of(log) as database:
        assert [row.state for row in rows_of(database)] == [state]


@pytest.mark.parametrize(
    ("more", "state"),
    [((), "waiting"), ((Scheduled(1, OpKind.STEP, "step1", T0),), "active")],
)
def test_a_run_that_has_just_been_started_needs_no_row(more, state):
    log = RunLog()
    log.start("new")

    with store_of(log) as database:
        for record in more:
            log.add("new", record)
            database.apply([log.seal()])

        assert [row.state for row in rows_of(database, f"state = '{state}'")] == [state]
        assert groups_of(database, "GROUP BY state") == {state: 1}
        assert summary_count(database) == 0
        scrub(database)


def test_a_run_that_is_paused_before_its_copied_turns_is_not_active():
    log = RunLog()
    log.start("reset")
    log.add("reset", Controlled(Action.PAUSE, T0))
    call(log, "reset")

    with store_of(log) as database:
        assert [row.state for row in rows_of(database)] == ["paused"]


def test_a_payload_that_looks_like_a_failed_attempt_gets_no_row():
    log = RunLog()
    log.start("chain")
    log.work("chain", encode_records([AttemptFailed(1, 1, T0, DOWN, T0, T0)]))
    call(log, "chain", 2)

    with store_of(log) as database:
        assert summary_count(database) == 0


def test_a_run_that_has_waited_loses_its_row_when_it_only_calls_steps():
    log = RunLog()
    log.start("chain")
    log.add("chain", Scheduled(0, OpKind.SLEEP, "sleep", T0))

    with store_of(log) as database:
        before = summary_count(database)
        for position in range(1, 10):
            call(log, "chain", position)
        database.apply([log.seal()])

        assert (before, summary_count(database)) == (1, 0)


def test_an_error_is_cut_and_keeps_no_nul():
    log = RunLog()
    start_retrying(log, "long", encode_failure(ValueError("a\0é" + "x" * 1000 + "end")))

    with store_of(log) as database:
        (row,) = rows_of(database, "error CONTAINS 'éx'")

    assert row.error == "ValueError: a\ufffdé" + "x" * 294 + "..."


def change(directory, *statements):
    with closing(sqlite3.connect(directory / "runs.db", isolation_level=None)) as connection:
        for statement in statements:
            connection.execute(statement)


@pytest.fixture
def directory(tmp_path):
    log = RunLog()
    start_retrying(log, "damaged")
    start_retrying(log, "stuck")
    with store_of(log, FileLocation(tmp_path)):
        return tmp_path


@pytest.mark.parametrize(
    "statement",
    ["DROP TABLE derived", "UPDATE derived SET op = op - 1", "UPDATE derived SET version = 1"],
)
def test_stale_derived_tables_are_rebuilt_without_changing_the_checkpoint(directory, statement):
    with closing(open_database(FileLocation(directory), GROUP_ID, base_op=1)) as database:
        before = rows_of(database), list(read_chunks(database.connection))
    change(directory, "DELETE FROM summaries", statement)

    with closing(open_database(FileLocation(directory), GROUP_ID, base_op=1)) as database:
        assert (rows_of(database), list(read_chunks(database.connection))) == before
        assert derived.is_current(database.connection, 1)


def test_a_damaged_journal_does_not_keep_the_only_store_from_being_migrated(directory):
    change(directory, "DROP TABLE derived", "UPDATE runs SET head = x'00' WHERE id = 'damaged'")

    with closing(open_database(FileLocation(directory), GROUP_ID, base_op=1)) as database:
        assert [row.id for row in rows_of(database, "state = 'retrying'")] == ["stuck"]
    assert FileLocation(directory).is_marked_damaged


def test_a_store_with_a_damaged_journal_is_rebuilt_if_the_log_allows_it(directory):
    change(directory, "DROP TABLE derived", "UPDATE runs SET head = x'00' WHERE id = 'damaged'")

    with closing(open_database(FileLocation(directory), GROUP_ID, base_op=0)) as database:
        assert database.state.applied_op == 0


def test_a_list_refuses_a_damaged_summary(directory):
    change(directory, "UPDATE summaries SET attempt = 7")

    with (
        closing(open_database(FileLocation(directory), GROUP_ID, base_op=1)) as database,
        pytest.raises(RunStoreDamaged, match="summary"),
    ):
        rows_of(database)


@pytest.mark.parametrize(
    "statement",
    [
        "DELETE FROM summaries WHERE number = 2",
        "UPDATE summaries SET error_text = '504'",
        "UPDATE summaries SET has_later_run = 1",
    ],
)
def test_the_scrubber_finds_a_summary_that_is_lost_or_wrong(directory, statement):
    change(directory, statement)

    with (
        closing(open_database(FileLocation(directory), GROUP_ID, base_op=1)) as database,
        pytest.raises(RunStoreDamaged, match="summary"),
    ):
        scrub(database)
