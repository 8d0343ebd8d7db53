"""Check that the state and the error that are reported for a run are what the run really did.

The checker shares no code with the store's summaries. It asks its questions of all durable records
of the run, for each batch between a request and its reply. The report must fit one of those. A
description comes from memory, so it may also show the run between two record groups of one batch.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, TypeVar, cast

from fusee import RetriesExhausted, RunInfo, StepFailed
from fusee.record import kinds
from fusee.values.failure.encode import decode_failure

if TYPE_CHECKING:
    from collections.abc import Iterator

    from fusee.engine.reports.describe import RunListRow
    from sim.checkers.facts import Facts

T = TypeVar("T")


def misreported(facts: Facts, batch_count: int, report: RunListRow | RunInfo) -> Iterator[str]:
    """Yield a message if a report fits no moment since `batch_count` batches were durable."""
    key = f"{report.id}/{report.ordinal}"
    records: list[kinds.AnyRecord] = []
    moments: list[_Moment] = []
    is_live = isinstance(report, RunInfo)
    for count, batch in enumerate(facts.batches, 1):
        known = len(records)
        for place, (run, record) in enumerate(batch, 1):
            if run == key:
                records.append(record)
                if is_live and count > batch_count and (count, place) in facts.group_ends:
                    moments.append(_Moment(list(records)))
        is_changed = len(records) > known and count > batch_count
        if records and (count == batch_count or (is_changed and not is_live)):
            moments.append(_Moment(list(records)))
    if not any(moment.fits(report, is_encrypted=facts.is_encrypted) for moment in moments):
        states = [sorted(moment.states(is_live=False)) for moment in moments]
        yield f"{key} is reported as {report}; since the request its states were {states}"


class _Moment:
    """A run after some of its records."""

    def __init__(self, records: list[kinds.AnyRecord]) -> None:
        self._records = records
        self._closed = next(iter(self._all(kinds.Closed)), None)
        self._calls = {
            call.position: call
            for call in self._all(kinds.Scheduled)
            if call.op in (kinds.OpKind.STEP, kinds.OpKind.COMPLETION)
        }
        self._pending = set(self._calls) - {
            end.position
            for end in records
            if isinstance(end, kinds.Completed | kinds.CompletionStarted | kinds.StepDropped)
        }
        self._failed = {one.position: one for one in self._all(kinds.AttemptFailed)}

    def _all(self, kind: type[T]) -> list[T]:
        return [record for record in self._records if isinstance(record, kind)]

    def fits(self, report: RunListRow | RunInfo, *, is_encrypted: bool) -> bool:
        if self._closed is not None:
            is_right = report.state is None and report.status != "running"
        elif report.held is not None:
            is_right = report.state == "held"
        else:
            is_right = report.state in self.states(is_live=isinstance(report, RunInfo))
        if isinstance(report, RunInfo) or not is_right:
            return is_right
        problems = self._problems()
        if is_encrypted and report.error is None:
            problems = {(step, attempt, None) for step, attempt, _ in problems}
        return (report.step, report.attempt, report.error_type) in problems

    def _certain(self, *, is_live: bool) -> set[int]:
        """Return the pending steps that the code cannot have cancelled without a record.

        A list learns of a cancelled read-only step only when the run is parked.
        """
        parked = max((i for i, r in enumerate(self._records) if type(r) is kinds.Parked), default=0)
        earlier = self._records if is_live else self._records[:parked]
        return self._pending - {
            call.position
            for call in earlier
            if isinstance(call, kinds.Scheduled) and call.flags & kinds.SCHEDULED_READ_ONLY
        }

    def states(self, *, is_live: bool) -> set[str]:
        """Return the states that the open run may have. With `is_live`, its code was asked."""
        actions = [record.action for record in self._all(kinds.Controlled)]
        if actions.count(kinds.Action.PAUSE) > actions.count(kinds.Action.RESUME):
            return {"paused"}
        start_us = max((options.start_us for options in self._all(kinds.Configured)), default=0)
        moves = [one for one in self._all(kinds.Debounced) if type(one) is kinds.Debounced]
        start_us = moves[-1].start_us if moves else start_us
        needs_slot = any(not place.has_slot for place in self._all(kinds.Queued)[-1:])
        is_cancelled = kinds.Action.CANCEL in actions or kinds.Action.TIME_OUT in actions
        if not is_cancelled and all(record.at_us < start_us for record in self._records):
            afterwards = "queued" if needs_slot else "waiting"
            return {"delayed", afterwards} if is_live else {"delayed"}
        if needs_slot:
            return {"queued"}
        certain = self._certain(is_live=is_live)
        states = {self._state(certain | {one}) for one in self._pending} | {self._state(certain)}
        if is_live and states != {"retrying"} and self._all(kinds.Started)[0].format_level < 5:
            states.add("finishing")  # The group may not record it yet.
        return states

    def _state(self, steps: set[int]) -> str:
        if steps & set(self._failed):
            return "retrying"
        if any(record.stage for record in self._all(kinds.Finishing)[-1:]):
            return "finishing"
        return "active" if steps else "waiting"

    def _problems(self) -> set[tuple[str | None, int | None, str | None]]:
        """Return each combination of step, attempt and type of error that a list may show."""
        if self._closed is not None and self._closed.status == kinds.Status.FAILED:
            kind = _type_of(self._closed.payload)
            failed = [
                (self._calls[end.position].name, end.attempt, kind)
                for end in self._all(kinds.Completed)
                if end.outcome == kinds.Outcome.FAILURE and end.position in self._calls
            ]
            return {(None, None, kind), *failed}
        retried = [] if self._closed else [self._failed[p] for p in self._pending & {*self._failed}]
        certain = self._certain(is_live=False)
        least = max((one.attempt for one in retried if one.position in certain), default=0)
        problems = [
            (self._calls[one.position].name, one.attempt + 1, _type_of(one.failure))
            for one in retried
            if one.attempt >= least
        ]
        return {*problems} if least else {(None, None, None), *problems}


def _type_of(failure: bytes) -> str:
    error: BaseException = decode_failure(failure)
    while True:
        if isinstance(error, BaseExceptionGroup):
            error = cast("BaseExceptionGroup[BaseException]", error).exceptions[0]
        elif isinstance(error, RetriesExhausted) and error.__cause__ is not None:
            error = error.__cause__
        elif type(error) is StepFailed:
            return error.type.rpartition(":")[2].rpartition(".")[2]
        else:
            return type(error).__name__
