"""The control state of a run: its start options, and the requests that came from outside.

The state is a function of the run's records alone, so the engine can read and change it without
the run's code. The rules are in docs/internals/control.md.
"""

from collections.abc import Iterable, Sequence

import msgspec
from msgspec.structs import replace

from fusee.base.durations import LATEST_US
from fusee.record.attributes import Changes, changed, size_bytes_of
from fusee.record.kinds import (
    CANCEL_POSITION,
    Action,
    AnyRecord,
    AttributesReplaced,
    Configured,
    Controlled,
    Debounced,
    Delivered,
    NextStart,
    Queued,
    QueueStage,
    SlotLent,
    Started,
)

NO_OPTIONS = Configured(0)
ControlRecord = Configured | Controlled | Queued | SlotLent | Debounced | AttributesReplaced


class ControlState(msgspec.Struct, eq=False):
    """What the `ControlRecord`s of one run add up to."""

    options: Configured = NO_OPTIONS
    cancel: Controlled | None = None
    """The first request to cancel the run. Its action is `TIME_OUT` if a time limit made it."""
    is_cancel_delivered: bool = False
    is_paused: bool = False
    grace_start_us: int = 0
    """When the grace period after the deadline began, or 0 if the deadline was not noticed yet."""
    queued: Queued | None = None
    needs_slot: bool = False
    """Whether the run has a queue, and no slot of it."""
    lender: str = ""
    """The ID of the run that has lent it its slot."""
    debounced: Debounced | None = None
    """The last debounced start that has replaced the input and the headers of `Started`."""
    attribute_changes: Changes | None = None
    """What debounced starts have changed in the search attributes of `Started`."""
    next_start: NextStart | None = None
    debounced_count: int = 0
    debounced_bytes: int = 0

    def apply(self, record: ControlRecord) -> None:
        """Add the next record."""
        if isinstance(record, Configured):
            self.options = record
            self.debounced_bytes += len(record.memo)
        elif isinstance(record, Queued):
            self._apply_queued(record)
        elif isinstance(record, Debounced):
            self._apply_debounced(record)
        elif isinstance(record, AttributesReplaced):
            self.attribute_changes = (self.attribute_changes or {}) | record.changes
            self.debounced_bytes += size_bytes_of(record.changes)
        elif isinstance(record, SlotLent):
            self.lender = record.lender
        elif record.action in (Action.PAUSE, Action.RESUME):
            self.is_paused = record.action == Action.PAUSE
        elif record.action in (Action.CANCEL, Action.TIME_OUT):
            self.cancel = self.cancel or record
            if record.action == Action.TIME_OUT:
                self.grace_start_us = record.at_us

    def _apply_queued(self, record: Queued) -> None:
        self.queued, self.needs_slot = record, not record.has_slot
        if record.stage == QueueStage.ADMITTED and self.options.timeout_us:
            deadline_us = min(record.at_us + self.options.timeout_us, LATEST_US)
            self.options = replace(self.options, at_us=record.at_us, deadline_us=deadline_us)

    def _apply_debounced(self, record: Debounced) -> None:
        self.debounced_count += 1
        self.debounced_bytes += len(record.input) + len(record.headers)
        if isinstance(record, NextStart):
            self.next_start = record
            return
        self.debounced, options = record, self.options
        deadline_us = options.deadline_us and min(record.start_us + options.timeout_us, LATEST_US)
        self.options = replace(options, start_us=record.start_us, deadline_us=deadline_us)

    def replaced(self, started: Started) -> Started:
        """Return the first record with the input, headers and attributes that its code gets."""
        if self.attribute_changes:
            attributes = changed(started.attributes, self.attribute_changes)
            started = replace(started, attributes=attributes)
        if self.debounced is None:
            return started
        return replace(started, input=self.debounced.input).with_headers(self.debounced.headers)

    def note_delivery(self, at_us: int) -> None:
        """Note that the code has received the cancellation. A grace period starts again."""
        self.is_cancel_delivered = True
        if self.grace_start_us:
            self.grace_start_us = at_us

    @property
    def is_cancel_pending(self) -> bool:
        """Whether a cancellation was requested that the code has not received."""
        return self.cancel is not None and not self.is_cancel_delivered

    @property
    def is_waiting(self) -> bool:
        """Whether the run waits in its queue."""
        return self.queued is not None and self.queued.stage == QueueStage.WAITING

    @property
    def slots(self) -> tuple[tuple[str, int], ...]:
        """The queue and the key of each slot that stays taken for as long as the run is open."""
        above = () if self.options.may_outlive else self.options.ancestor_slots
        if self.queued is None:
            return above
        return *above, (self.queued.options.name, self.queued.options.key)

    @property
    def start_us(self) -> int:
        """When the code of a delayed run begins, or 0. A cancellation ends the delay."""
        start_us = self.options.start_us
        return start_us if self.cancel is None else min(start_us, self.cancel.at_us)

    @property
    def admitted_us(self) -> int:
        """When the code of a run that has just been admitted begins."""
        assert self.queued is not None
        return max(self.queued.at_us, self.start_us)

    @property
    def limit_us(self) -> int:
        """The deadline or, once that was noticed, the end of the grace period; 0 for none.

        For a run without its slot, it is the end of its `queue_timeout`. That begins again with
        each new input (QU-9), and does not apply to a run that waits only to clean up (QU-15).
        """
        if self.needs_slot and self.queued is not None:
            if not (self.is_waiting and self.queued.options.timeout_us) or self.cancel is not None:
                return 0
            since_us = max(self.queued.at_us, self.debounced.at_us if self.debounced else 0)
            return min(since_us + self.queued.options.timeout_us, LATEST_US)
        if self.grace_start_us and self.options.deadline_us:
            # A reset that has copied the cancellation begins the grace period again (RE-6).
            start_us = max(self.grace_start_us, self.options.at_us)
            return min(start_us + self.options.grace_us, LATEST_US)
        return self.options.deadline_us

    def kept_slot(self, now_us: int) -> list[Queued | SlotLent]:
        """Return the records that pass the slot on to a run that continues or resets this one."""
        assert self.queued is not None
        kept = replace(self.queued, at_us=now_us, stage=QueueStage.KEPT)
        return [kept, SlotLent(now_us, self.lender)] if self.lender else [kept]

    def leaving_records(self, now_us: int) -> list[Queued]:
        """Return the record by which the run stops waiting in its queue, if it waits."""
        if self.queued is None or not self.is_waiting:
            return []
        return [replace(self.queued, at_us=now_us, stage=QueueStage.LEFT)]

    def is_suspended(self, now_us: int) -> bool:
        """Return whether the code must not advance, as it is paused, delayed or queued."""
        return self.is_paused or self.needs_slot or now_us < self.start_us


def read_control(turns: Iterable[Sequence[AnyRecord]]) -> ControlState:
    """Return the control state of a journal. It ignores the operations, which may be damaged."""
    state = ControlState()
    for records in turns:
        for record in records:
            if isinstance(record, ControlRecord):
                state.apply(record)
            elif isinstance(record, Delivered) and record.position == CANCEL_POSITION:
                state.note_delivery(record.at_us)
    return state
