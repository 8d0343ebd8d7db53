"""The runs in memory, before any store has them."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from fusee.base.limits import SHARD_COUNT
from fusee.engine.table import RunTable
from fusee.record.kinds import Started, Status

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
