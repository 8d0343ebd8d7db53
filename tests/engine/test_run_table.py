"""The runs in memory, before any store has them."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from fusee.base.limits import SHARD_COUNT
from fusee.engine.runs.run_state import Hold
from fusee.engine.runs.run_table import RunTable
from fusee.engine.timers import TimerKey
from fusee.record.kinds import Continues, Started, Status
from sim.store.run_log import RunLog
from tests.engine.test_park import stored_with

REQUESTS = (b"first", b"chain", b"chain", b"chain", b"chain", b"last")
"""Of the runs of one ID. Those that continue a run have its request."""


@given(st.permutations(range(1, len(REQUESTS) + 1)))
def test_a_request_leads_to_its_newest_run_in_whichever_order_runs_are_deleted(order):
    table = RunTable(SHARD_COUNT)
    for request_id in REQUESTS:
        table.close(table.add("order", Started("w", "1", b"", request_id, 0)), Status.COMPLETED)
    kept = dict(enumerate(REQUESTS, 1))

    for ordinal in order:
        table.delete("order", ordinal, op=1)
        del kept[ordinal]

        newest = {request_id: ordinal for ordinal, request_id in kept.items()}
        found = {one: run.ordinal for one in REQUESTS if (run := table.of_request("order", one))}
        assert found == newest


@given(st.lists(st.integers(1, 4), min_size=1, max_size=8), st.sets(st.integers(1, 32)))
def test_a_handle_leads_to_the_end_of_its_chain_whatever_was_deleted(lengths, deleted):
    log, ends = RunLog(), {}
    for length in lengths:
        first = len(ends) + 1
        log.start("a")
        for before in range(first, first + length - 1):
            log.close("a", Status.CONTINUED)
            log.start("a", continues=Continues(log.now_us, first, 0))
            assert before + 1 == log.ordinals["a"]
        log.close("a")
        ends |= dict.fromkeys(range(first, first + length), first + length - 1)
    for ordinal in sorted(deleted & set(ends)):
        log.delete("a", ordinal)
    table = stored_with(log).recovery.table

    found = {ordinal: getattr(table.follow("a", ordinal), "ordinal", None) for ordinal in ends}

    assert found == {ordinal: None if end in deleted else end for ordinal, end in ends.items()}


def test_a_handle_of_a_deleted_run_reads_few_of_the_later_ones():
    log = RunLog()
    for _ in range(500):
        log.start("a")
        log.close("a")
    log.delete("a", 1)
    stored, statements = stored_with(log), []
    stored.database.connection.set_trace_callback(statements.append)

    assert stored.recovery.table.follow("a", 1) is None
    assert len(statements) < 100


def test_the_hold_reasons_follow_each_change_of_a_run():
    table = RunTable(SHARD_COUNT)
    names = ("stays", "released", "closed", "reopened", "undone")
    runs = {name: table.add(name, Started("w", "1", b"", b"", 0)) for name in names}
    for name, run in runs.items():
        table.hold(run, Hold(name, ""))

    table.end_hold(runs["released"])
    table.close(runs["closed"], Status.TERMINATED)
    table.close(runs["reopened"], Status.TERMINATED)
    table.undo_close(runs["reopened"])
    table.undo_start(runs["undone"])

    assert table.hold_reasons() == {("stays", 1): "stays", ("reopened", 1): "reopened"}
    table.remove_shards(range(SHARD_COUNT))
    assert table.hold_reasons() == {}


def test_the_first_timer_of_a_run_reaches_no_other_run():
    table = RunTable(SHARD_COUNT)
    one, other = (table.add(name, Started("w", "1", b"", b"r", 0)) for name in ("one", "other"))
    key = TimerKey(5, one.shard, "one", one.ordinal, 3)

    one.set_timer(key)

    assert (one.timers, other.timers, one.attempts) == ({3: key}, {}, {})
    with pytest.raises(AssertionError, match="its own dict"):
        other.timers[3] = key
