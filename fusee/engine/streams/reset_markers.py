"""Compute the restart markers that a reader gets where it passes into a reset or a retry (IT-9).

The markers are not stored. They follow from the journals of closed runs, without a key.
"""

from collections import defaultdict
from collections.abc import Iterable
from itertools import chain

from fusee.engine.reports.page_types import ItemEntry
from fusee.engine.runs.run_state import records_of
from fusee.journal.prefix import prefix_of
from fusee.record.items import offset_of
from fusee.record.kinds import AnyRecord, Completed, Reset, Status, StepWriter, TurnWritten
lazy from fusee.engine.runs.run_table import RunTable


def reset_markers(
    table: RunTable, workflow_id: str, ordinal: int, stream: str | None
) -> list[ItemEntry]:
    """Return the markers that precede the entries of a run, in the order of their offsets."""
    run = table.peek(workflow_id, ordinal)
    if run is None or (reset := run.reset) is None:
        return []
    earlier = range(ordinal - 1, run.first_ordinal - 1, -1)
    names = sorted(_streams_of_steps(table, workflow_id, earlier)) if stream is None else [stream]
    source = table.peek(workflow_id, ordinal - 1) if names else None
    if source is None:
        return []
    turns = records_of(source)
    void = _VoidItems(list(chain.from_iterable(turns)), reset)
    while void.add_run(source.ordinal, turns, source.reset):
        if (source := table.peek(workflow_id, source.ordinal - 1)) is None:
            break
        turns = records_of(source)
    markers = [marker for name in names for marker in void.markers(ordinal, name)]
    return sorted(markers, key=lambda marker: marker.offset)


def _streams_of_steps(table: RunTable, workflow_id: str, ordinals: Iterable[int]) -> set[str]:
    """Return the streams that steps have written, back to the last continue-as-new."""
    names: set[str] = set()
    for ordinal in ordinals:
        if table.committed_status(workflow_id, ordinal) in (None, Status.CONTINUED):
            break
        if (totals := table.stream_totals(workflow_id, ordinal)) is not None:
            names.update(name for name, info in totals.streams.items() if info.position_max)
    return names


class _VoidItems:
    """Collects what one reset takes back, from its source and then from ever earlier runs.

    A source that was itself a reset has copied some of its records. Their items are in the run
    before it.
    """

    def __init__(self, source: list[AnyRecord], reset: Reset) -> None:
        unfinished = {call.position for call in prefix_of(source, reset).unfinished}
        later = (one.position for one in source if isinstance(one, Completed | StepWriter))
        self._first_position = min([reset.position, *unfinished])
        self._positions = unfinished | {one for one in later if one >= reset.position}
        """The operations whose items are void, and may be in the next run to be added."""
        self._batches = range(len(_batches_in(source[: reset.cut])), len(_batches_in(source)))
        """The same for the code's items, as indexes among the `TurnWritten` records."""
        self._steps_after: defaultdict[str, dict[int, int]] = defaultdict(dict)
        self._code_after: dict[str, int] = {}

    def add_run(self, ordinal: int, turns: list[list[AnyRecord]], reset: Reset | None) -> bool:
        """Add the void items of a run. Return whether the run before it may have more."""
        copy_end = 0 if reset is None else 1 + len(reset.groups)
        copied = list(chain.from_iterable(turns[:copy_end]))
        own = list(chain.from_iterable(turns[copy_end:]))
        for record in own:
            if isinstance(record, StepWriter) and record.position in self._positions:
                for name in record.streams:
                    self._steps_after[name][record.position] = offset_of(ordinal, 0)
        copied_batches = len(_batches_in(copied))
        for index, batch in reversed(list(enumerate(_batches_in(own), copied_batches))):
            if index in self._batches:
                after = offset_of(ordinal, batch.entries_before)
                self._code_after.update(dict.fromkeys(batch.streams, after))
        self._positions &= {one.position for one in copied if isinstance(one, Completed)}
        self._batches = range(self._batches.start, min(self._batches.stop, copied_batches))
        is_fork = reset is not None and bool(reset.source_id)
        return bool(self._positions or self._batches) and not is_fork

    def markers(self, ordinal: int, stream: str) -> list[ItemEntry]:
        """Return a marker for each void step. That of the first position also covers the code."""
        steps, code_after = self._steps_after[stream], self._code_after.get(stream)
        if not steps and code_after is None:
            return []
        first = self._first_position
        return [
            ItemEntry(
                offset=offset_of(ordinal, first - position),
                ordinal=ordinal,
                stream=stream,
                position=position,
                attempt=1,
                value=None,
                void_after=after,
                code_void_after=code_after if position == first else None,
            )
            for position, after in ({first: offset_of(ordinal - 1, 0)} | steps).items()
        ]


def _batches_in(records: list[AnyRecord]) -> list[TurnWritten]:
    return [record for record in records if isinstance(record, TurnWritten)]
