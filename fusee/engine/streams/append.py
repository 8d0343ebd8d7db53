"""Append the items of a run, in groups that are not turns (IT-1).

The caller checks the format level and the run's bounds, and that the engine may append.
"""

from collections.abc import Iterable

from fusee.base.limits import WEIGHED_BYTES_MIN
from fusee.record.group import ENCODED_MARKS, ITEMS, encode_records
from fusee.record.items import StreamTotals, Write, pack
lazy from fusee.base.ids import Ticket
lazy from fusee.engine.core import Core
lazy from fusee.engine.runs.run_state import RunState
lazy from fusee.record.kinds import AnyRecord

_MARK = ENCODED_MARKS[ITEMS]


def totals_of(core: Core, run: RunState) -> StreamTotals:
    """Return the totals of all that a run has appended, committed or not. Do not change them."""
    if run.streams is None:
        committed = core.table.stream_totals(run.workflow_id, run.ordinal)
        run.streams = StreamTotals() if committed is None else committed.copy()
    return run.streams


def append_items(core: Core, run: RunState, writes: Iterable[Write]) -> Ticket:
    """Append items of an open run. A crash keeps a prefix of them."""
    assert run.closed_status is None, "nothing follows the end of a run"
    size_bytes = 0
    for data in _encoded(core, run, writes):
        run.last_ticket = core.log.append(run.shard, run.head + _MARK + data)
        _publish(core, run, data, run.last_ticket)
        size_bytes += len(data)
    if size_bytes >= WEIGHED_BYTES_MIN:
        core.log.weigh()
    if not core.wakeup.is_awake:
        core.wake()
    return run.last_ticket


def append_with_record(
    core: Core, run: RunState, writes: Iterable[Write], record: AnyRecord
) -> None:
    """Append a journal's record, and items that fit into a batch. A crash keeps all or none."""
    assert run.closed_status is None, "nothing follows the end of a run"
    encoded = _encoded(core, run, writes)
    groups = [(run.shard, run.head + _MARK + data) for data in encoded]
    ticket = core.append_together([(run, [record], 0)], preceding=groups)
    for data in encoded:
        _publish(core, run, data, ticket)


def _encoded(core: Core, run: RunState, writes: Iterable[Write]) -> list[bytes]:
    """Return the stored records of each group, and add them to the run's totals."""
    totals = run.streams or totals_of(core, run)
    encoded: list[bytes] = []
    for records in pack(writes):
        data = (
            core.table.codec.encrypt(run.head, records)
            if core.encryption.encrypts
            else encode_records(records)
        )
        totals.add(records, len(data))
        encoded.append(data)
    return encoded


def _publish(core: Core, run: RunState, data: bytes, ticket: Ticket) -> None:
    """Let readers have a group when it commits (IT-3). A worker's readers ask the server."""
    if core.shards is None:
        core.gate.when(ticket, _on_commit, (core, run.workflow_id, run.ordinal, data))


def _on_commit(group: tuple[Core, str, int, bytes]) -> None:
    core, workflow_id, ordinal, data = group
    table = core.table
    (table.tail or table.open_tail()).add(workflow_id, ordinal, data, core.log.committed_op)
