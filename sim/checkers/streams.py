"""Check streams from the side of their users.

A reader must get exactly the durable entries of its chain, in order, and only when they are
durable. Those entries must be what the writers have written, as far as their outcomes were
recorded. `Facts` checks that no entry follows the end of its attempt or of its run.
"""

from __future__ import annotations

import json
import re
from collections import defaultdict
from dataclasses import dataclass, field, replace
from itertools import pairwise
from typing import TYPE_CHECKING, Final
from zlib import crc32

from fusee import StreamItem
from fusee.record.items import offset_of, place_of
from fusee.record.kinds import OpKind, Outcome, Status

if TYPE_CHECKING:
    from collections.abc import Generator, Iterator, Sequence

    from fusee import StreamRestart
    from sim.checkers.facts import Entry, Facts
    from sim.checkers.ledger import Ledger

WORKFLOW: Final = "talk"
LAST_TEXT: Final = "the end"
"""What the workflow writes in its `finally` block."""
_CALL_NAME: Final = re.compile(rb"call-\d+")
_ENDED_BY_CODE: Final = (Status.COMPLETED, Status.CONTINUED, Status.FAILED)


@dataclass
class StepCall:
    """One call of a step's function. Its items and its outcome begin with its name."""

    name: str
    attempt: int
    written: list[tuple[str, str]] = field(default_factory=list[tuple[str, str]])
    """The stream and the value of each write that it has begun."""


def code_item(last_item: str, time_s: float, text: str) -> str:
    """Return the next item of workflow code. Its checksum shows which item must precede it."""
    return f"{crc32(last_item.encode())} {time_s} {text}"


# ---------------------------------------------------------------- readers


@dataclass(frozen=True)
class Cursor:
    """What a reader follows, and the offset of the last entry that it has got."""

    workflow_id: str
    stream: str
    has_restarts: bool = True
    offset: int = 0
    markers: tuple[StreamRestart, ...] = field(default=(), repr=False)
    """The markers of resets that this reader has got."""

    def after(self, entry: StreamItem[str] | StreamRestart) -> Cursor:
        """Return the cursor of the reader once it has got an entry."""
        markers = self.markers
        if not isinstance(entry, StreamItem) and entry.offset <= offset_of(entry.ordinal, 0):
            markers += (entry,)
        return replace(self, offset=max(self.offset, entry.offset), markers=markers)


class ReaderChecker:
    """Checks each entry, and each end of a stream, at the moment when a reader gets it."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger
        self.count = 0
        self.old_entries: dict[str, int] = {}
        """By run, how many entries it had when the upgrade to the newest level ended."""
        self._seen: dict[str, dict[int, object]] = defaultdict(dict)
        """By ID and offset, the entries that any reader has got."""

    def on_entry(self, cursor: Cursor, entry: StreamItem[str] | StreamRestart) -> None:
        """Check that an entry is the next one after a cursor."""
        blame, facts = self._ledger.blame, self._ledger.facts
        self.count += 1
        got = f"a reader at {cursor} got {_short(entry)}"
        run = f"{cursor.workflow_id}/{entry.ordinal}"
        if entry.offset <= cursor.offset:
            blame(f"{got}, which it has passed")
        elif skipped := [one for one in self._unread(cursor) if one < entry.offset]:
            blame(f"{got}, and has missed the offsets {skipped}")
        elif isinstance(entry, StreamItem) or entry.offset > offset_of(entry.ordinal, 0):
            self._check_durable(cursor, entry, got)
        elif run not in facts.resets:
            blame(f"{got}, although {run} repeats no step of an earlier run")
        if cursor.has_restarts:
            for entered in range(place_of(cursor.offset)[0] + 1, place_of(entry.offset)[0] + 1):
                self._check_markers(cursor.after(entry), entered, got)

    def _check_markers(self, cursor: Cursor, ordinal: int, got: str) -> None:
        """Check that the markers before a run cover exactly the items that it takes back."""
        facts, run = self._ledger.facts, f"{cursor.workflow_id}/{ordinal}"
        if run not in facts.resets:
            return
        markers = [marker for marker in cursor.markers if marker.ordinal == ordinal]
        for earlier in range(1, ordinal):
            entries = facts.entries.get(f"{cursor.workflow_id}/{earlier}", ())
            for number, (stream, position, attempt, value) in enumerate(entries, 1):
                if stream != cursor.stream or value is None:
                    continue
                item = StreamItem(
                    value, offset_of(earlier, number), position or None, attempt, earlier
                )
                is_void = _is_taken_back(facts, cursor.workflow_id, item, ordinal, self.old_entries)
                is_dropped = any(marker.voids(item) for marker in markers)
                if is_void and not is_dropped:
                    self._ledger.blame(f"{got}, and keeps {_short(item)}, which {run} takes back")
                elif is_void is False and is_dropped:
                    self._ledger.blame(f"{got}, and has dropped {_short(item)}, which {run} keeps")

    def _check_durable(
        self, cursor: Cursor, entry: StreamItem[str] | StreamRestart, got: str
    ) -> None:
        blame, (ordinal, number) = self._ledger.blame, place_of(entry.offset)
        entries = self._ledger.facts.entries.get(f"{cursor.workflow_id}/{ordinal}", [])
        value = json.dumps(entry.value).encode() if isinstance(entry, StreamItem) else None
        said = cursor.stream, entry.position or 0, entry.attempt, value
        if (before := self._seen[cursor.workflow_id].setdefault(entry.offset, entry)) != entry:
            blame(f"{got}, but that offset has been {_short(before)}")
        elif not 1 <= number <= len(entries):
            blame(f"{got} before it was durable")
        elif entries[number - 1] != said or entry.ordinal != ordinal:
            blame(f"{got}, but the log has {_short(entries[number - 1])}")

    def on_end(self, cursor: Cursor, started: set[str]) -> None:
        """Check that reading may end. The runs in `started` existed when the reader began.

        A reset or a retry may have added a run to the chain since it ended.
        """
        facts = self._ledger.facts
        unread = [place_of(offset)[0] for offset in self._unread(cursor)]
        for ordinal in self._chain(cursor):
            run = f"{cursor.workflow_id}/{ordinal}"
            if run not in facts.closed or ordinal in unread:
                break
            is_followed = (later := f"{cursor.workflow_id}/{ordinal + 1}") in started
            is_followed &= later in facts.continues and later not in facts.deleted
            if facts.closed[run].status != Status.CONTINUED and not is_followed:
                return
        self._ledger.blame(f"reading ended at {cursor}, before the end of its chain")

    def items(self, cursor: Cursor) -> list[tuple[str, bool | None]]:
        """Return each durable item after a cursor, and whether it is void. None allows either."""
        facts, workflow_id = self._ledger.facts, cursor.workflow_id
        newest = max(self._chain(cursor))
        restarted: set[tuple[int, int]] = set()
        found: list[tuple[str, bool | None]] = []
        for offset in reversed(list(self._unread(replace(cursor, has_restarts=True)))):
            ordinal, number = place_of(offset)
            _, position, attempt, value = facts.entries[f"{workflow_id}/{ordinal}"][number - 1]
            if value is None:
                restarted.add((ordinal, position))
                continue
            item = StreamItem(value, offset, position or None, attempt, ordinal)
            later = range(ordinal + 1, newest + 1)
            verdicts = {
                _is_taken_back(facts, workflow_id, item, one, self.old_entries) for one in later
            }
            is_void = True in verdicts or (ordinal, position) in restarted
            found.append((json.loads(value), is_void or (None if None in verdicts else False)))
        return found[::-1]

    def on_latest(self, cursor: Cursor, known: list[tuple[str, bool | None]], value: str) -> None:
        """Check that a value was the newest valid one at some time since `items` gave `known`."""
        now = self.items(cursor)
        allowed = [one for one, _ in now]
        if not any(run.startswith(f"{cursor.workflow_id}/") for run in self._ledger.deletable):
            first = max((at for at in range(len(known)) if now[at][1] is False), default=0)
            allowed[: len(known)] = [one for one, is_void in known[first:] if not is_void]
        if value not in allowed:
            self._ledger.blame(f"the newest item of {cursor} is not {_short(value)}")

    def _chain(self, cursor: Cursor) -> Iterator[int]:
        """Yield the ordinal of a cursor's run, and those of the runs that continue it."""
        yield (ordinal := place_of(cursor.offset)[0])
        while f"{cursor.workflow_id}/{ordinal + 1}" in self._ledger.facts.continues:
            yield (ordinal := ordinal + 1)

    def _unread(self, cursor: Cursor) -> Iterator[int]:
        """Yield the offsets that a reader is owed."""
        for ordinal in self._chain(cursor):
            entries = self._ledger.facts.entries.get(f"{cursor.workflow_id}/{ordinal}", ())
            for number, entry in enumerate(entries, 1):
                offset = offset_of(ordinal, number)
                is_wanted = cursor.has_restarts or entry.value is not None
                if offset > cursor.offset and entry.stream == cursor.stream and is_wanted:
                    yield offset


def _is_taken_back(
    facts: Facts,
    workflow_id: str,
    item: StreamItem[bytes],
    ordinal: int,
    old_entries: dict[str, int],
) -> bool | None:
    """Return whether the reset that begins a run voids an item, or None if either is allowed."""
    runs = [f"{workflow_id}/{one}" for one in range(item.ordinal, ordinal + 1)]
    if any(run not in facts.resets for run in runs[1:]):
        return False
    if item.position is None:
        records_before = facts.records_before[runs[0]][place_of(item.offset)[1] - 1]
        is_void = records_before >= facts.resets[runs[1]].cut
        # Below format level 6, the journal does not say where the code's items are.
        is_old = place_of(item.offset)[1] <= old_entries.get(runs[0], 0)
        return None if len(runs) > 2 or (is_void and is_old) else is_void
    for source, run in pairwise(runs):
        outcome = facts.completed.get(f"{source}/{item.position}")
        if outcome is None or item.position >= facts.resets[run].position:
            # The markers always cover the source, and earlier runs as far as those are kept.
            return True if run == runs[-1] and facts.deleted.isdisjoint(runs[:-2]) else None
        if outcome.outcome == Outcome.FAILURE:
            return None  # It is kept if the code had received it before the cut.
    return False


def _short(entry: object) -> str:
    return re.sub(r"\.{4,}", "...", repr(entry))


# ---------------------------------------------------------------- writers


def wrong_entries(facts: Facts, calls: Sequence[StepCall]) -> Iterator[str]:
    """Yield a sentence for each run or step whose durable entries are not what it has written."""
    by_name = {call.name: call for call in calls}
    for run, started in facts.started.items():
        if started.workflow == WORKFLOW:
            yield from _wrong_code_items(facts, run)
    by_step: dict[str, list[Entry]] = defaultdict(list)
    for run, entries in facts.entries.items():
        for entry in entries:
            by_step[f"{run}/{entry.position}"].append(entry)
    for step in (key for key, call in facts.scheduled.items() if call.op == OpKind.STEP):
        kept = yield from _kept_items(step, by_step[step], by_name)
        outcome = facts.completed.get(step)
        named = _CALL_NAME.search(outcome.payload if outcome else b"")
        # The copy of a reset has outcomes whose items are in an earlier run.
        call = by_name.pop(named[0].decode(), None) if named else None
        if call and sorted(kept) != sorted(call.written):
            yield f"{step} has the outcome of {_short(call)}, but keeps {_short(kept)}"


def _wrong_code_items(facts: Facts, run: str) -> Iterator[str]:
    """Each write of the code appears once and in order, however often the code was replayed."""
    entries = facts.entries.get(run, ())
    items: list[str] = [json.loads(one.value) for one in entries if one.value and not one.position]
    last_item = None if run in facts.resets else ""  # Its copied turns write nothing.
    for item in items:
        if last_item is not None and not item.startswith(f"{crc32(last_item.encode())} "):
            yield f"the code of {run} did not write {item!r} after {last_item!r}"
        last_item = item
    end = facts.closed.get(run)
    has_ended = end is not None and end.status in _ENDED_BY_CODE and run not in facts.resets
    if has_ended and sum(item.endswith(LAST_TEXT) for item in items) != 1:
        yield f"{run} has ended, but its code's items are {items}"


def _kept_items(
    step: str, entries: list[Entry], calls: dict[str, StepCall]
) -> Generator[str, None, list[tuple[str, str]]]:
    """Return the items of a step that no restart marker follows in their stream.

    Between two markers, a stream must have the first items of one call.
    """
    kept: dict[str, list[tuple[str, str]]] = defaultdict(list)
    for entry in entries:
        items = kept[entry.stream]
        if entry.value is None:
            items.clear()
            continue
        value = json.loads(entry.value)
        items.append((entry.stream, value))
        call = calls.get(items[0][1].partition(" ")[0])
        written = [one for one in call.written if one[0] == entry.stream] if call else []
        if call is None or call.attempt != entry.attempt or items != written[: len(items)]:
            yield f"{step} has {_short(items)} in a row, the last of attempt {entry.attempt}"
            break
    return [item for items in kept.values() for item in items]
