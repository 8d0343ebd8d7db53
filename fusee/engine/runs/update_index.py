"""What a run knows about updates: the recorded ones by ID, and those that wait for a turn.

The recorded part is read from the run's groups, so it is the same whether or not the code is in
memory. It is built when the first call needs it, and later reads only the new groups.
"""

from collections.abc import Callable, Iterable, Sequence
from enum import IntEnum

import msgspec

from fusee.base.checksum import hash128
from fusee.base.limits import UPDATES_KNOWN_MAX
from fusee.record.group import decode_records, first_and_last
from fusee.record.kinds import (
    AnyRecord,
    Closed,
    Completed,
    Continues,
    OpKind,
    Outcome,
    Scheduled,
    SignalReceived,
    UpdateRefused,
    UpdateRequested,
    UpdatesKnown,
)
from fusee.values.codec.difference import Difference

UPDATE_TURN = ""
"""The item in a run's inbox that asks for a turn for its oldest waiting update. The other strings
in an inbox are names of signals, which are never empty."""
_DIGEST_BYTES = 16
_KNOWN_BYTES = _DIGEST_BYTES + 8
"""An entry of `UpdatesKnown.entries`: the digest of an update's ID, and the ordinal of its run."""
_UPDATE = OpKind.UPDATE
"""A global is quicker to look up than an enum member."""


class UpdateStage(IntEnum):
    """How far an update has come. The numbers are sent between processes."""

    REQUESTED = 0
    """The run has not validated it yet. No caller is told this stage."""
    ACCEPTED = 1
    COMPLETED = 2
    FAILED = 3
    """The handler raised an exception, or was cancelled."""
    REFUSED = 4
    ABORTED = 5
    """The run was closed while the handler was running."""


class UpdateReply(msgspec.Struct, frozen=True, array_like=True):
    """The state of an update, as its caller is told."""

    update_id: str
    ordinal: int
    stage: UpdateStage
    payload: bytes = b""
    """The handler's result, or the recorded exception if the update failed or was refused."""
    closed: Closed | None = None
    """For an aborted update, the record that ended its run."""
    input_differs: bool = False
    """Whether the ID was first used with another name or value."""


class UpdateCaller(msgspec.Struct, eq=False):
    """A call that waits for an update. `reply` gets an `UpdateReply` or an exception."""

    reply: Callable[[object], None]
    wants_result: bool
    """False if the call is answered as soon as the update is accepted."""
    difference: Difference = Difference.NONE
    entry: UpdateEntry | None = None
    """The update that the call is waiting for."""

    def withdraw(self) -> None:
        """Stop waiting. The update itself goes on."""
        if self.entry is not None and self in self.entry.callers:
            self.entry.callers.remove(self)


class UpdateEntry(msgspec.Struct, eq=False):
    """One update of a run."""

    update_id: str
    name: str
    input: bytes
    stage: UpdateStage = UpdateStage.REQUESTED
    outcome: bytes = b""
    is_recorded: bool = False
    """Whether the journal has the request, so that a refusal must be recorded too (UP-6)."""
    signals_before: int = 0
    """How many signals the run had received when the update arrived."""
    callers: list[UpdateCaller] = []


class UpdateIndex:
    """The updates of one run."""

    __slots__ = ("_groups_read", "_signal_count", "deferred", "entries", "running", "waiting")

    def __init__(self) -> None:
        self.entries: dict[str, UpdateEntry] = {}
        """By ID, all updates except those that were refused without a record."""
        self.waiting: dict[str, UpdateEntry] = {}
        """By ID, the updates that are not validated yet, oldest first."""
        self.deferred: set[str] = set()
        """The waiting updates that have no handler yet. They are tried again after the next turn.
        """
        self.running: dict[int, UpdateEntry] = {}
        """By position, the accepted updates that have no outcome."""
        self._groups_read = 0
        self._signal_count = 0

    @property
    def is_busy(self) -> bool:
        """Whether an update or a caller would be lost if the run left memory."""
        return bool(self.waiting) or any(entry.callers for entry in self.running.values())

    def precedes(self, signal_number: int) -> bool:
        """Return whether the update that is next in line arrived before a signal."""
        entry = next((e for e in self.waiting.values() if e.update_id not in self.deferred), None)
        return entry is not None and entry.signals_before < signal_number

    def add_waiting(self, entry: UpdateEntry) -> None:
        """Add an update that is not validated yet."""
        self.entries[entry.update_id] = self.waiting[entry.update_id] = entry

    def withdraw_waiting(self) -> list[UpdateCaller]:
        """Drop the waiting updates that have no record, and return their callers."""
        callers: list[UpdateCaller] = []
        for entry in [entry for entry in self.waiting.values() if not entry.is_recorded]:
            del self.waiting[entry.update_id], self.entries[entry.update_id]
            self.deferred.discard(entry.update_id)
            callers += entry.callers
        return callers

    def read_groups(
        self, count: int, turn: Callable[[int], Sequence[AnyRecord]]
    ) -> list[UpdateEntry]:
        """Read those of a run's `count` groups that are new. Return the updates that changed."""
        first, self._groups_read = self._groups_read, count
        return self.read_turns(map(turn, range(first, count)))

    def read_turns(self, turns: Iterable[Sequence[AnyRecord]]) -> list[UpdateEntry]:
        """Read the records of some turns. Return the updates that changed."""
        changed = (self._read(record) for records in turns for record in records)
        return [entry for entry in changed if entry is not None]

    def _read(self, record: AnyRecord) -> UpdateEntry | None:
        entry = None
        if type(record) is Completed:
            entry = self.running.pop(record.position, None)
            if entry is not None:
                is_value = record.outcome == Outcome.VALUE
                entry.stage = UpdateStage.COMPLETED if is_value else UpdateStage.FAILED
                entry.outcome = record.payload
        elif type(record) is Scheduled and record.op == _UPDATE:
            entry = self.waiting.pop(record.target, None)
            entry = entry or UpdateEntry(record.target, record.name, record.input)
            entry.stage = UpdateStage.ACCEPTED
            self.entries[record.target] = self.running[record.position] = entry
        elif type(record) is UpdateRequested:
            if not record.update_id and "" in self.entries:
                return None  # A reset has copied a repetition of an update (UP-8).
            self.add_waiting(
                UpdateEntry(record.update_id, record.name, record.payload, is_recorded=True)
            )
            self.waiting[record.update_id].signals_before = self._signal_count
        elif type(record) is SignalReceived:
            self._signal_count = max(self._signal_count, record.number)
        elif type(record) is Continues and record.shared is not None:
            self._signal_count = record.shared.last
        elif type(record) is UpdateRefused:
            entry = self.waiting.pop(record.update_id, None)
            if entry is not None:
                entry.stage, entry.outcome = UpdateStage.REFUSED, record.failure
        return entry


# ---------------------------------------------------------------- earlier runs of a chain


def known_in(first_group: bytes | memoryview) -> bytes:
    """Return the entries for the updates of earlier runs, from the group that began a run."""
    records = decode_records(first_group)
    return next((record.entries for record in records if type(record) is UpdatesKnown), b"")


def known_in_journal(journal: bytes) -> bytes:
    """Like `known_in`, for the whole journal of a finished run."""
    return known_in(first_and_last(journal)[0])


def known_after(known: bytes, index: UpdateIndex, ordinal: int) -> bytes:
    """Return `known` with the updates that a run has answered, cut to the newest ones (UP-5)."""
    answered = [
        hash128(update_id.encode()) + ordinal.to_bytes(_KNOWN_BYTES - _DIGEST_BYTES)
        for update_id, entry in index.entries.items()
        if entry.stage is not UpdateStage.REQUESTED
    ]
    return b"".join((known, *answered))[-UPDATES_KNOWN_MAX * _KNOWN_BYTES :]


def ordinal_in(known: bytes, update_id: str) -> int:
    """Return the ordinal of the earlier run that has an update, or 0 if `known` lacks its ID."""
    digest = hash128(update_id.encode())
    place = known.find(digest)
    while place >= 0 and place % _KNOWN_BYTES:
        place = known.find(digest, place + 1)
    return 0 if place < 0 else int.from_bytes(known[place + _DIGEST_BYTES : place + _KNOWN_BYTES])
