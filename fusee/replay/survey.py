"""Survey the open runs of a run table, for a deploy check (DC-2).

A survey reads only the names of operations, so it needs neither the code nor the key. The runs in
memory come first, because the run store may be behind them. It then makes two passes over the
store. The first reads no journal and has no time limit, so it finds every workflow version. The
second tells the places of waiting apart for as long as its time lasts.
"""

from collections.abc import Callable, Collection, Container, Hashable, Sequence
from typing import cast

import msgspec

from fusee.admin.status.schedules import code_to_start
from fusee.base.run_survey import Place, RunKey, ScheduledCode, Survey
from fusee.engine.runs.hidden_runs import read_corrections
from fusee.engine.runs.run_index import StoredRun
from fusee.engine.runs.run_state import RunState
from fusee.engine.served_builds import unreadable_inputs
from fusee.record.attributes import changed
from fusee.record.group import decode_journal, decode_records, encode_journal
from fusee.record.kinds import (
    Completed,
    Described,
    NextStart,
    OpKind,
    Parked,
    Scheduled,
    Started,
    StoredRecord,
)
from fusee.record.schedules import SCHEDULE_WORKFLOW
from fusee.replay.sample import Sample
lazy from fusee.engine.runs.run_table import RunTable
lazy from fusee.replay.slices import Slices
lazy from fusee.store.reader import Reader

ROWS_AT_ONCE = 2_000
JOURNALS_AT_ONCE = 100
JOURNAL_BYTES_MAX = 64 * 1024
"""The survey reads no longer journal. Such runs are told apart only by their numbers of turns."""
INPUTS_MAX = 100_000
"""The most runs that a survey lists for their inputs. A check has time for fewer by default."""


def stored_run(table: RunTable, key: RunKey) -> StoredRun | None:
    """Return a copy of a run, open or closed, without bringing it into memory."""
    run = table.peek(*key)
    if run is None:
        return None
    journal = encode_journal(run.groups) if isinstance(run, RunState) else run.journal
    return StoredRun(*key, run.facts().workflow, run.closed_status, journal)


async def survey_of(
    table: RunTable,
    slices: Slices,
    held: Container[RunKey],
    only: Collection[RunKey] = (),
    is_own: Callable[[str], bool] = bool,
) -> Survey:
    """Survey the open runs that are not `held`, or `only` some. Raises `RunStoreDamaged`.

    `is_own` says whether a workflow concerns the build. A schedule does if its workflow does.
    """
    surveyor = _Surveyor(table, slices, held, is_own)
    if only:
        await surveyor.add_runs([table.peek(*key) for key in only])
    else:
        await surveyor.add_runs(table.open_runs())
        await surveyor.add_stored()
    return Survey(
        table.open_count,
        surveyor.sample.places(),
        surveyor.schedules,
        read_corrections(table),
        [Place(*code, runs) for code, runs in surveyor.inputs.items()],
        has_all_inputs=surveyor.input_count <= INPUTS_MAX and not slices.is_late,
        unreadable=unreadable_inputs(table),
    )


class _Surveyor:
    def __init__(
        self,
        table: RunTable,
        slices: Slices,
        held: Container[RunKey],
        is_own: Callable[[str], bool],
    ) -> None:
        self._is_own = is_own
        self.sample = Sample()
        self.schedules: list[ScheduledCode] = []
        self.inputs: dict[tuple[str, str], list[RunKey]] = {}
        self.input_count = 0
        self._table = table
        self._slices = slices
        self._held = held
        self._seen: set[RunKey] = set()
        """The runs that were taken from memory, and the schedules."""

    @property
    def _store(self) -> Reader:
        return cast("Reader", self._table.index)  # A replica may replace it between two slices.

    def _is_wanted(self, key: RunKey, workflow: str) -> bool:
        is_own = self._is_own(workflow) or workflow == SCHEDULE_WORKFLOW
        return is_own and key not in self._seen and key not in self._held

    async def add_runs(self, runs: Sequence[object]) -> None:
        for run in runs:
            await self._slices.next_piece()
            if isinstance(run, RunState) and run.is_open:
                self._add_run(run)

    def _add_run(self, run: RunState) -> None:
        key = run.workflow_id, run.ordinal
        # A run has no groups if a deposed primary has undone its start.
        if not (run.groups and self._is_wanted(key, run.facts().workflow)):
            return
        self._seen.add(key)
        started = run.facts()
        is_schedule = started.workflow == SCHEDULE_WORKFLOW
        place, has_input = None, True
        is_short = not self._slices.is_late and sum(map(len, run.groups)) <= JOURNAL_BYTES_MAX
        if is_schedule or is_short:
            try:
                turns = [decode_records(group) for group in run.groups]
            except msgspec.MsgspecError:
                return  # Every build holds a run with a damaged journal.
            place, has_input = _place_of(turns)
            if is_schedule and (needed := _scheduled_code(turns)) is not None:
                if not self._is_own(needed.workflow):
                    return
                self.schedules.append(needed)
                place = needed.workflow, needed.version  # That code must read its input.
        self.sample.add(key, started.workflow, started.version, place)
        if has_input or is_schedule:
            self._add_input(key, started.workflow, started.version)

    def _add_input(self, key: RunKey, workflow: str, version: str) -> None:
        self.input_count += 1
        if self.input_count <= INPUTS_MAX:
            self.inputs.setdefault((workflow, version), []).append(key)

    async def add_stored(self) -> None:
        unread = await self._find_representatives()
        after = 0
        while not self._slices.is_late and (
            page := self._store.open_page(after, JOURNALS_AT_ONCE, JOURNAL_BYTES_MAX)
        ):
            for after, stored in page:
                await self._slices.next_piece()
                unread.pop(after, None)
                self._add_stored(stored)
        for key, workflow, version in unread.values():
            self.sample.add(key, workflow, version, None)

    async def _find_representatives(self) -> dict[int, tuple[RunKey, str, str]]:
        """Add the schedules. Return a run of each version and number of turns, by its number."""
        found: dict[tuple[str, str, int], tuple[int, RunKey]] = {}
        after = 0
        while kinds := self._store.open_kinds(after, ROWS_AT_ONCE, JOURNAL_BYTES_MAX):
            for number, workflow_id, ordinal, workflow, version, turns, is_long in kinds:
                await self._slices.next_piece()
                key, after = (workflow_id, ordinal), max(after, number)
                if workflow == SCHEDULE_WORKFLOW:
                    await self.add_runs([self._table.peek(*key)])
                elif self._is_wanted(key, workflow):
                    found.setdefault((workflow, version, turns), (number, key))
                    if is_long:  # Only its replay can tell whether it has an input.
                        self._add_input(key, workflow, version)
        return {number: (key, kind[0], kind[1]) for kind, (number, key) in found.items()}

    def _add_stored(self, stored: StoredRun) -> None:
        key = stored.workflow_id, stored.ordinal
        if self._is_wanted(key, stored.workflow):
            try:
                turns = decode_journal(stored.journal)
            except msgspec.MsgspecError:
                return
            if isinstance(started := turns[0][0], Started):
                place, has_input = _place_of(turns)
                self.sample.add(key, started.workflow, started.version, place)
                if has_input:
                    self._add_input(key, started.workflow, started.version)


def _place_of(turns: Sequence[Sequence[StoredRecord]]) -> tuple[Hashable, bool]:
    """Return a run's place of waiting, and whether it may have an input that is yet to be decoded.

    The place says which operations it has called, and for which it waits. Repetitions count once.
    """
    has_next_run = False
    called: set[tuple[int, str]] = set()
    pending: dict[int, tuple[int, str]] = {}
    for records in turns:
        for record in records:
            if type(record) is Scheduled:
                pending[record.position] = operation = record.op, record.name
                called.add(operation)
            elif type(record) is Completed:
                pending.pop(record.position, None)
            elif type(record) is NextStart:
                has_next_run = True
    conditions = last.conditions if type(last := turns[-1][-1]) is Parked else ()
    has_step = any(op in (OpKind.STEP, OpKind.COMPLETION) for op, _ in pending.values())
    has_input = has_step or has_next_run or not (called or conditions)
    return (frozenset(called), frozenset(pending.values()), conditions), has_input


def _scheduled_code(turns: Sequence[Sequence[StoredRecord]]) -> ScheduledCode | None:
    started = turns[0][0]
    assert isinstance(started, Started), "the first record of every run"
    attributes = started.attributes
    for records in turns:
        for record in records:
            if isinstance(record, Described):
                attributes = changed(attributes, record.changes)
    needed = code_to_start(attributes)
    return None if needed is None else ScheduledCode(*needed)
