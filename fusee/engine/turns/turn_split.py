"""Split a turn's records, and the messages that it sends, into groups that the log accepts.

A turn is usually one group. A turn that exceeds the size limit of a group, for example with two
very large step inputs, becomes several. If a crash keeps only the first ones, replay continues the
turn. No output that depends on the turn leaves before its last group is committed (T-2).

The receiver's record of a message always shares a ticket with the sender's `Completed` record.
"""

from collections.abc import Iterator, Mapping, Sequence

from fusee.base.limits import GROUP_BYTES_MAX, ID_BYTES_MAX
from fusee.record.group import encode_records
from fusee.record.kinds import IMMEDIATE_MARKS, AnyRecord, Completed, SignalReceived
lazy from fusee.engine.runs.run_state import RunState

HEAD_BYTES_MAX = ID_BYTES_MAX + 64
CHUNK_BYTES_MAX = GROUP_BYTES_MAX - 2 * HEAD_BYTES_MAX


Part = tuple["RunState", "list[AnyRecord]", int]
"""One group: its run, its records and its marks."""
Messages = Mapping[int, tuple["RunState", "SignalReceived"]]
"""The receiver and its record, by the position of the message in the sender's journal."""


def split_turn(
    run: RunState, records: Sequence[AnyRecord], marks: int, sent: Messages
) -> Iterator[list[Part]]:
    """Yield the groups of a turn, one list for each ticket.

    The last group of the run gets all of `marks`. The earlier ones get its `IMMEDIATE_MARKS`,
    because any of them may hold the record that such a mark announces.
    """
    early_marks = marks & IMMEDIATE_MARKS
    parts: list[Part] = [(run, [], early_marks)]
    size = 0
    for record in records:
        more: list[tuple[RunState, AnyRecord]] = [(run, record)]
        if sent and type(record) is Completed and record.position in sent:
            more.append(sent[record.position])
        more_size = sum(len(encode_records([item])) + HEAD_BYTES_MAX for _, item in more)
        if size + more_size > CHUNK_BYTES_MAX and size:
            yield parts
            parts = [(run, [], early_marks)]
            size = 0
        size += more_size
        for receiver, item in more:
            if receiver is run:
                parts[0][1].append(item)
            else:
                parts.append((receiver, [item], 0))
    parts[0] = (run, parts[0][1], marks)
    yield parts
