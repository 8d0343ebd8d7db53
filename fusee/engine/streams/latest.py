"""Find the newest item of a stream that no restart marker has made void (IT-10), without a key."""

from collections import Counter
from collections.abc import Generator, Iterator
from functools import cached_property
from itertools import chain

from msgspec.structs import replace

from fusee.engine.reports.page_types import ItemPage
from fusee.engine.runs.run_state import records_of
from fusee.engine.streams.read import MissingRun, groups_after, is_chain, newest_ordinal
from fusee.engine.streams.reset_markers import reset_markers
from fusee.engine.streams.tail import STORED_RESULT
from fusee.record.group import decode_records
from fusee.record.items import StreamInfo, StreamTotals, offset_of
from fusee.record.kinds import Completed, Heartbeat, ItemsWritten, Status, StepWriter
lazy from fusee.engine.runs.run_table import RunTable

WINDOW_ENTRIES = 256
"""How many entries the search reads between two pauses."""
_NO_ITEMS = StreamTotals()


def find_latest(
    table: RunTable, workflow_id: str, ordinal: int | None, stream: str
) -> Iterator[ItemPage | None]:
    """Yield None for each pause, and then a page with the item, if any. Raises `MissingRun`.

    The table may change during a pause. A page without an item is true when it is yielded, so the
    caller can wait for the next commit.
    """
    search = _Search(table, workflow_id, stream)
    end = search.end_of_chain(ordinal)
    stored = table.open_tail().stored_results
    while not (found := (yield from search.in_chain(end.ordinal))):
        searched, end = end, search.end_of_chain(ordinal)
        stored_before, stored = stored, table.open_tail().stored_results
        if end == searched and stored == stored_before:
            yield replace(end, after=0)
            return
    yield replace(found, ordinal=end.ordinal, status=end.status)


class _Search:
    """Reads one stream backwards."""

    def __init__(self, table: RunTable, workflow_id: str, stream: str) -> None:
        self._table = table
        self._id = workflow_id
        self._stream = stream

    def end_of_chain(self, ordinal: int | None) -> ItemPage:
        """Return an empty page with the chain's newest run, and the offset of the last item."""
        table, workflow_id = self._table, self._id
        newest = newest_ordinal(table, workflow_id)
        if ordinal is not None and ordinal > newest:
            raise MissingRun(ordinal)
        if ordinal not in (None, newest) and not is_chain(table, workflow_id, ordinal, newest):
            found = table.newest_of_chain(workflow_id, ordinal)
            newest = ordinal if found is None else found.ordinal
        source = _last_run_with(table, workflow_id, self._stream, newest)
        info = self._info(source)
        status = table.committed_status(workflow_id, newest)
        if status is None or table.may_go_on(workflow_id, newest, status):
            raise MissingRun(newest + (status is not None))
        return ItemPage(newest, offset_of(source, info.newest) if info else 0, status)

    def in_chain(self, newest: int) -> Generator[None, None, ItemPage | None]:
        """Search a run, and then the kept runs that it continues."""
        table, workflow_id, source = self._table, self._id, newest + 1
        void_after: dict[int, int] = {}
        while True:
            later, source = source, _last_run_with(table, workflow_id, self._stream, source - 1)
            if not source or not is_chain(table, workflow_id, source, newest):
                return None
            for ordinal in range(source + 1, min(later, newest) + 1):
                if table.committed_status(workflow_id, ordinal - 1) in (None, Status.CONTINUED):
                    break  # No marker reaches further back.
                for position, after in self._taken_back(ordinal, newest):
                    void_after[position] = min(after, void_after.get(position, after))
                yield
            if found := (yield from self._in_run(source, void_after)):
                return found
            yield

    def _info(self, ordinal: int) -> StreamInfo | None:
        return (self._table.stream_totals(self._id, ordinal) or _NO_ITEMS).streams.get(self._stream)

    def _taken_back(self, ordinal: int, newest: int) -> Iterator[tuple[int, int]]:
        """Yield each position that a run's reset voids, with the offset after which it does."""
        steps = _ResumedSteps(self._table, self._id, ordinal)
        stored = self._stored_results(ordinal, newest)
        for one in reset_markers(self._table, self._id, ordinal, self._stream):
            if one.position not in steps.after_reset and one.position not in stored:
                yield one.position, one.void_after
            if one.code_void_after is not None:
                yield 0, one.code_void_after

    def _stored_results(self, first: int, newest: int) -> set[int]:
        """Return the positions whose result a transactional step committed before run `first`."""
        stored: set[int] = set()
        written: set[int] = set()
        for ordinal in range(first, newest + 1):
            if (run := self._table.peek(self._id, ordinal)) is None or run.reset is None:
                break
            turns = records_of(run)
            copied = chain.from_iterable(turns[: 1 + len(run.reset.groups)])
            stored &= {one.position for one in copied if type(one) is Completed}
            for record in chain.from_iterable(turns):
                if type(record) is StepWriter:
                    (stored if record.writer == STORED_RESULT else written).add(record.position)
        return stored - written

    def _in_run(
        self, ordinal: int, void_after: dict[int, int]
    ) -> Generator[None, None, ItemPage | None]:
        if (info := self._info(ordinal)) is None:
            return None
        steps, base = _ResumedSteps(self._table, self._id, ordinal), offset_of(ordinal, 0)
        markers: Counter[int] = Counter()
        start, end = info.last - 1, info.last
        while end >= info.first:
            for number, position, is_item in reversed(list(self._records(ordinal, start, end))):
                offset = base + number
                if not is_item:
                    markers[position] += 1
                elif offset <= void_after.get(position, offset) and (
                    not markers[position] or markers[position] <= steps.restarts[position]
                ):
                    for before, group in groups_after(self._table, self._id, ordinal, number - 1):
                        groups = [(base + before, group)]
                        return ItemPage(ordinal, offset, begin=offset - 1, groups=groups)
            start, end = max(info.first - 1, start - WINDOW_ENTRIES), start
            yield
        return None

    def _records(self, ordinal: int, start: int, end: int) -> Iterator[tuple[int, int, bool]]:
        """Yield the last number and the position of the records that end in a range of entries.

        The third value is False for a marker.
        """
        if self._table.is_gone(self._id, ordinal):
            return
        for before, group in groups_after(self._table, self._id, ordinal, start):
            number = before
            for record in decode_records(group):
                if type(record) is not ItemsWritten:
                    continue  # It holds the encrypted values.
                number += record.count or 1
                if record.stream == self._stream and start < number <= end:
                    yield number, record.position, record.count > 0
            if number >= end:
                return


class _ResumedSteps:
    """The steps of a run that began again with heartbeat details, and so may not write again."""

    def __init__(self, table: RunTable, workflow_id: str, ordinal: int) -> None:
        self._table = table
        self._key = workflow_id, ordinal

    @cached_property
    def after_reset(self) -> set[int]:
        """The positions whose details the run has copied."""
        if (run := self._table.peek(*self._key)) is None or run.reset is None:
            return set()
        copied = chain.from_iterable(records_of(run)[: 1 + len(run.reset.groups)])
        return {one.position for one in copied if type(one) is Heartbeat and one.details}

    @cached_property
    def restarts(self) -> Counter[int]:
        """By position, how many of the last restart markers came when the step had details."""
        run = self._table.peek(*self._key)
        detailed: set[int] = set()
        writers: dict[int, str] = {}
        resumed: Counter[int] = Counter()
        for record in () if run is None else chain.from_iterable(records_of(run)):
            if type(record) is Heartbeat and record.details:
                detailed.add(record.position)
            elif type(record) is StepWriter:
                # After a marker that names no writer, the first call that writes names itself.
                is_first_write = record.writer and not writers.get(record.position)
                writers[record.position] = record.writer
                if record.position in detailed and not (record.streams or is_first_write):
                    resumed[record.position] += 1
        return resumed


def _last_run_with(table: RunTable, workflow_id: str, stream: str, newest: int) -> int:
    """Return the highest ordinal up to `newest` whose run is kept and has an item of a stream."""
    totals = table.stream_totals(workflow_id, newest) or _NO_ITEMS
    if (info := totals.streams.get(stream)) is not None and info.newest:
        return newest
    tails = {} if table.tail is None else table.tail.runs.get(workflow_id, {})
    in_tail = [
        ordinal
        for ordinal, tail in tails.items()
        if ordinal < newest
        and (info := tail.totals.streams.get(stream)) is not None
        and info.newest
        and not table.is_gone(workflow_id, ordinal)
    ]
    stored, below = table.index.items, newest
    if stored is None:
        return max(in_tail, default=0)
    while table.is_gone(workflow_id, below := stored.last_run_with(workflow_id, stream, below)):
        pass
    return max([below, *in_tail])
