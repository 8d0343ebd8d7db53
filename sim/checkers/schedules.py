"""Check the runs that schedules have started, from the durable records alone."""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING, NamedTuple

import msgspec

from fusee.base.durations import instant_us
from fusee.record.kinds import (
    ChildScheduled,
    Closed,
    Configured,
    Drawn,
    MessageScheduled,
    OpKind,
    ParentNotified,
    Patched,
    Scheduled,
    Started,
    Status,
    UpdateRefused,
    UpdateRequested,
)
from fusee.record.schedules import REOPEN_UPDATE, SCHEDULE, SCHEDULE_ID_PREFIX
from fusee.sdk.schedules.calendar import US_PER_S, times_of
from fusee.sdk.schedules.messages import BACKFILL, PUT
from fusee.sdk.schedules.scheduled_start import ScheduleMemo

if TYPE_CHECKING:
    from collections.abc import Container, Iterator, Sequence

    from fusee.record.kinds import AnyRecord
    from fusee.sdk.schedules.messages import Backfill
    from fusee.sdk.schedules.state import Rule
    from sim.checkers.facts import Facts

    Batch = Sequence[tuple[str, AnyRecord]]

_Lane = tuple[str, bool]
"""The name of a schedule, and whether the runs are backfills."""


class _Edit(NamedTuple):
    at_s: int
    rules: tuple[Rule, ...]
    is_at_level_5: bool


def wrong_starts(facts: Facts, may_overlap: Container[str]) -> Iterator[str]:
    """Yield each start that breaks SC-1, SC-5, SC-11 to SC-13, SC-15 or SC-16, or is early.

    The records of deleted runs still count. `may_overlap` has the schedules that have used the
    policy `allow_all`. Overlaps with a run that has continued as a new one are not seen.
    """
    checker = _Checker(facts, may_overlap)
    for batch in facts.batches:
        yield from checker.add(batch)


def is_scheduled(started: Started) -> bool:
    """Return whether a schedule has started a run's chain. A fork keeps only the attribute."""
    return SCHEDULE in started.attributes and started.parent is not None


def _id_of(run: str) -> str:
    return run.rpartition("/")[0]


class _Checker:
    """Reads the batches of a log in order. Runs are keys of `Facts`, and IDs have no ordinal."""

    def __init__(self, facts: Facts, may_overlap: Container[str]) -> None:
        self._facts = facts
        self._may_overlap = may_overlap
        self._first_runs: dict[str, str] = {}
        self._lanes: dict[str, _Lane] = {}
        """By ID, the lane of each run."""
        self._open: set[str] = set()
        self._reopened: set[str] = set()
        """The open runs whose retry or reset has been acknowledged."""
        self._notices: dict[str, set[str]] = defaultdict(set)
        """By schedule, the IDs of the `reopen` updates that wait for their turn."""
        self._reopened_at_call: dict[str, set[str]] = {}
        """By ID, the reopened runs that its schedule knew of when it decided to start it."""
        self._stopped: dict[str, list[tuple[str, str]]] = defaultdict(list)
        """By schedule, the IDs of each waiting run and of a run that was stopped for it."""
        self._edits: dict[str, list[_Edit]] = defaultdict(list)
        self._at_level_5: set[str] = set()
        self._results: dict[_Lane, set[bytes]] = defaultdict(set)
        """The results that the runs of a lane may get."""
        self._headers: dict[str, bytes] = {}
        """By schedule, the headers of its definition."""
        self._headers_at_call: dict[str, bytes] = {}
        """By ID, the headers that its schedule had when it decided to start it."""
        self._repeats: dict[str, list[Backfill]] = defaultdict(list)
        """By schedule, the backfills with `repeat` that it has accepted."""

    def add(self, batch: Batch) -> Iterator[str]:
        """Read the next batch, and yield what is wrong in it."""
        # A batch is ordered by shard, so a start may precede the end that has allowed it.
        ended = {run for run, record in batch if type(record) is Closed}
        self._open -= ended
        self._reopened -= ended
        memos = {
            run: msgspec.json.decode(record.memo, type=ScheduleMemo)
            for run, record in batch
            if type(record) is Configured and is_scheduled(self._facts.started[run])
        }
        self._lanes |= {_id_of(run): (m.schedule, m.is_backfill) for run, m in memos.items()}
        for run, record in batch:
            if run.startswith(SCHEDULE_ID_PREFIX):
                self._read_schedule(_id_of(run).removeprefix(SCHEDULE_ID_PREFIX), record)
            elif type(record) is Closed and record.status == Status.COMPLETED:
                self._note_result(run, record.payload)
        for run, memo in memos.items():
            if run not in self._facts.continues:
                yield from self._check_time(run, memo)
                yield from self._check_options(run, memo)
                yield from self._check_neighbours(run, memo, has_ended=run in ended)
        self._reopened |= {run for run, record in batch if type(record) is ParentNotified} - ended

    def _read_schedule(self, name: str, record: AnyRecord) -> None:
        match record:
            case Started() if record.format_level >= 5:
                self._at_level_5.add(name)
            case Patched():
                self._at_level_5.add(name)
            case UpdateRequested() if record.name == REOPEN_UPDATE:
                self._notices[name].add(record.update_id)
            case UpdateRefused():
                self._notices[name].discard(record.update_id)
            case ChildScheduled() if not record.is_lookup:
                known = set[str]() if self._notices[name] else set(self._reopened)
                self._reopened_at_call[record.target] = known
                self._headers_at_call[record.target] = self._headers[name]
            case MessageScheduled(op=OpKind.CANCEL) if name in self._at_level_5:
                newer = record.reason.removeprefix("replaced by ")
                self._stopped[name].append((newer, record.target))
            case Drawn(op=OpKind.SCHEDULE_EVENT) if b"overlap" in record.value:
                self._stopped[name].clear()  # A replaced time may come again in the other lane.
            case Scheduled(op=OpKind.UPDATE):
                self._notices[name].discard(record.target)
                if record.name == PUT.name:
                    definition = PUT.codecs[0].decode(record.input).definition
                    rules, self._headers[name] = definition.timing.rules, definition.headers
                    edit = _Edit(record.at_us // US_PER_S, rules, name in self._at_level_5)
                    self._edits[name].append(edit)
                elif record.name == BACKFILL.name:
                    backfill = BACKFILL.codecs[0].decode(record.input)
                    self._repeats[name] += [backfill] if backfill.repeat else []
            case _:
                pass

    def _note_result(self, run: str, result: bytes) -> None:
        if (lane := self._lanes.get(_id_of(run))) is not None:
            self._results[lane].add(result)
            if lane[0] not in self._at_level_5:
                self._results[lane[0], False].add(result)

    def _check_time(self, run: str, memo: ScheduleMemo) -> Iterator[str]:
        if (first := self._first_runs.setdefault(_id_of(run), run)) != run:
            yield f"{_id_of(run)} has fired twice: as {first} and as {run}"
        if memo.is_manual:
            return
        at_us = instant_us(memo.scheduled_at)
        if self._facts.started[run].at_us < at_us:
            yield f"{run} was started before its time"
        if not memo.is_backfill and not _was_due(self._edits[memo.schedule], at_us // US_PER_S):
            yield f"{run} is for a time that no calendar had while it was in force"

    def _check_options(self, run: str, memo: ScheduleMemo) -> Iterator[str]:
        headers, expected = self._facts.started[run].headers, self._headers_at_call[_id_of(run)]
        if headers != expected:
            yield f"{run} has the headers {headers!r}, but its schedule had {expected!r}"
        if number := _id_of(run).partition("-repeat-")[2].rpartition(".")[2]:
            at_s = instant_us(memo.scheduled_at) // US_PER_S
            asked = self._repeats[memo.schedule][
                int(number) - 1 :
            ]  # Earlier generations count too.
            if not any(one.first_s <= at_s <= one.last_s for one in asked):
                yield f"{run} repeats a time that no backfill has asked for"

    def _check_neighbours(self, run: str, memo: ScheduleMemo, *, has_ended: bool) -> Iterator[str]:
        name = memo.schedule
        lane, result = (name, memo.is_backfill), memo.last_result
        if result and name in self._at_level_5 and result not in self._results[lane]:
            yield f"{run} got the last result {result!r}, which no run of its lane has returned"
        for newer, stopped in self._stopped[name]:
            if newer == _id_of(run) and self._lanes[stopped] != lane:
                yield f"{run} has replaced {stopped}, which is in the other lane"
        reopened = self._reopened & self._reopened_at_call.pop(_id_of(run), set[str]())
        if has_ended:
            return
        others = sorted(
            one for one in self._open | reopened if self._lanes.get(_id_of(one)) == lane
        )
        if others and name not in self._may_overlap:
            yield f"{run} was started while {others[0]} was open"
        self._open.add(run)


def _was_due(edits: Sequence[_Edit], at_s: int) -> bool:
    """Return whether a time is one of the calendar that was in force then (SC-11)."""
    for edit, following in zip(edits, [*edits[1:], None], strict=True):
        has_begun = edit.at_s < at_s or not edit.is_at_level_5
        # The schedule reads the clock a little later than the turn of an edit begins.
        has_ended = following is not None and following.at_s + 1 < at_s
        has_time = any(next(times_of(rule, at_s - 1), None) == at_s for rule in edit.rules)
        if has_begun and has_time and not has_ended:
            return True
    return False
