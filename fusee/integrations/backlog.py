"""Find the rows of an outbox that are due, without reading those that wait again and again.

A row is due unless it is leased or postponed, or an earlier row of its workflow ID (DB-6) or of its
lane (DB-10) waits. A relay reads the table in pages, in the order of the row IDs. If a whole page
has to wait, or its rows must be delivered one by one, the relay remembers which IDs and lanes it
holds back. From then on it reads only the *tail*, which follows the last such page. It reads a
remembered page again for one of these reasons (DB-21):

- One of its rows is due, is to be tried again, or is leased by another relay.
- An earlier page no longer holds back one of its IDs or lanes.
- A transaction has ended that may have committed a row with an ID in its range.
- It has been unread for longer than any other page, and an operator may have changed its rows.

A relay keeps the workflow IDs of up to two million waiting rows in memory. Of many rows with the
same error, it retries 500 in turn, and the rest as soon as one succeeds.
"""

from array import array
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from fusee.base.logging import logger
from fusee.client.deferred_starts import holds_lane
from fusee.integrations.outbox import (
    AHEAD_US_MAX,
    BATCH_ROWS_MAX,
    Batch,
    Entry,
    Outbox,
    Row,
    lane_in,
    retry_delay_s,
)
from fusee.integrations.redelivery import without_mark
lazy from fusee.integrations.relay_calls import DatabaseCalls

LOGGER = logger("fusee.database")
PAGE_ROWS = 500
PAGES_MAX = 4_000
"""A relay that remembers so many pages reads no further than the next one."""
SERIAL_ROWS_MAX = 10
"""If so many rows of a batch must be delivered one by one, later pages do not wait for them."""
LEASED_US = 100_000
"""How soon a page is read again if another relay has leased a row that the others wait for."""
REVISIT_US = 1_000_000
"""How often the page that has been unread for longest is read again."""
_END: Final = 2**63 - 1
_LEASED: Final = ""
"""The cause of a row that waits for another relay."""


@dataclass(eq=False, slots=True)
class _Page:
    """The rows with IDs above `after` and up to `last`, as the relay has last read them."""

    after: int
    last: int
    holds: dict[str, bool] = field(default_factory=dict[str, bool])
    """Their workflow IDs and lanes. True marks an ID that waits for an error of its own."""
    due_us: dict[str, int] = field(default_factory=dict[str, int])
    """For each cause, when the first row that waits for it is due."""
    writers: frozenset[int] = frozenset()
    """The running transactions that may still commit a row in this range."""
    is_incomplete: bool = False
    """It may have unknown rows, so no later row is delivered before it has been read."""
    is_ready: bool = False
    """It may have rows that are due."""
    retry_us: int = 0
    """Its postponed rows are tried again if they were due at this time."""
    read_at: int = 0
    """The number of the read, counted over all pages."""
    ids: Sequence[int] = ()
    """The IDs of its rows."""


class Backlog:
    """What one relay knows of the rows that wait. It holds nothing while they are few."""

    def __init__(self, outbox: Outbox, call: DatabaseCalls) -> None:
        self._outbox, self._call = outbox, call
        self._pages: list[_Page] = []
        self._tail = _Page(0, _END)
        self._first: dict[str, _Page] = {}
        """The first page of each ID and lane."""
        self._causes: dict[str, tuple[int, int]] = {}
        """How many retries in a row have failed with a cause, and until when it wakes no page."""
        self._reads = 0
        self._revisited_us = 0
        self._is_full = False

    async def find_due(self, now_us: int, lease_us: int) -> list[Entry]:
        """Return some rows that are due, in order. The tail and the other pages take turns."""
        latest_us = now_us + lease_us + AHEAD_US_MAX
        self._tail.is_ready = True
        if abs(now_us - self._revisited_us) >= REVISIT_US:
            self._revisited_us = self._tail.retry_us = now_us
            min(self._pages, key=_read_at, default=self._tail).is_ready = True
        while (page := self._next_page(now_us)) is not None:
            if due := await self._read(page, now_us, latest_us):
                return sorted(_first_batch(due))
        return []

    def note(self, batch: Batch, now_us: int) -> None:
        """Learn from a batch which causes persist, so that one page is tried for all (DB-21)."""
        causes = {one: its for one, its in self._causes.items() if _is_near(its[1], now_us)}
        delivered = set(batch.delivered)
        for row in batch.rows if self._pages else ():
            if row.error and row.id in delivered:
                causes.pop(_cause_of(row, row.error), None)
            elif (failure := batch.failed.get(row.id)) is not None:
                cause = _cause_of(row, failure.error)
                failures, until_us = causes.get(cause, (0, 0))
                if until_us <= now_us:
                    causes[cause] = failures + 1, now_us + int(retry_delay_s(failures + 1) * 1e6)
        self._causes = causes

    # ------------------------------------------------------------ which page is next

    def _next_page(self, now_us: int) -> _Page | None:
        tail = self._tail
        if (page := next((one for one in self._pages if one.is_incomplete), None)) is not None:
            return page
        if tail.is_ready and tail.read_at < self._reads:
            return tail
        self._wake(now_us)
        ready = (one for one in self._pages if one.is_ready)
        return min(ready, key=_read_at, default=tail if tail.is_ready else None)

    def _wake(self, now_us: int) -> None:
        """Let one page at a time try its postponed rows: the one that is most overdue."""
        overdue: list[tuple[int, _Page]] = []
        for page in self._pages:
            for cause, due_us in page.due_us.items():
                if due_us > now_us:
                    continue
                until_us = self._causes.get(cause, (0, 0))[1]
                if cause == _LEASED:
                    page.is_ready = True
                elif until_us <= now_us or not _is_near(until_us, now_us):
                    overdue.append((due_us, page))
        if overdue and not any(page.retry_us for page in self._pages):
            _, page = min(overdue, key=lambda one: one[0])
            page.is_ready, page.retry_us = True, now_us

    # ------------------------------------------------------------ reading a page

    async def _read(self, page: _Page, now_us: int, latest_us: int) -> list[Entry]:
        """Read a page, and return its rows that are due."""
        entries = await self._call(self._outbox.read, page.after, page.last, PAGE_ROWS)
        if page is not self._tail:
            self._check_new_rows(page, entries)
        self._reads += 1
        page.read_at, page.is_incomplete, is_tail = self._reads, False, page is self._tail
        is_full = len(entries) == PAGE_ROWS
        if is_tail and is_full and self._has_room():
            # Its postponed rows get a turn only once a second, because new rows are behind them.
            due, page.retry_us = self._sort(page, entries, now_us, latest_us), 0
            if not due or max(_first_batch(due).values()) > SERIAL_ROWS_MAX:
                await self._remember(entries)
            page.is_ready = bool(due)
        elif is_tail:
            due = self._sort(replace(page, retry_us=now_us), entries, now_us, latest_us)
            page.is_ready = bool(due)
        else:
            if is_full and entries[-1].id < page.last:
                self._split(page, entries[-1].id)
            before = page.holds
            due = self._sort(page, entries, now_us, latest_us)
            page.is_ready, page.retry_us = bool(due), page.retry_us if due else 0
            self._update_index(page, before)
            if not entries:
                self._remove(page)
        await self._note_ended_writers()
        return [] if any(one.is_incomplete for one in self._pages) else due

    def _check_new_rows(self, page: _Page, entries: list[Entry]) -> None:
        """Warn if a remembered page has gained a row that no known transaction has written."""
        known, page.ids = set(page.ids), array("q", (one.id for one in entries))
        if page.is_incomplete or page.writers:
            return
        for one in entries:
            if one.id not in known and not one.error:  # An operator may release a refused row.
                LOGGER.diagnose(
                    "outbox-row-late",
                    "the relay has found row %d of fusee_outbox (%s for %r) late, so later rows may"
                    " have overtaken it; check that run if their order matters",
                    one.id,
                    one.action,
                    one.workflow_id,
                )

    def _sort(self, page: _Page, entries: list[Entry], now_us: int, latest_us: int) -> list[Entry]:
        """Return the rows that are due, and note in the page what all of its rows hold back."""
        due: list[Entry] = []
        waiting: dict[str, bool] = {}
        page.holds, page.due_us = {}, {}

        def hold_of(key: str) -> bool | None:
            first = self._first.get(key)
            is_earlier = first is not None and first.last <= page.after
            return first.holds[key] if first is not None and is_earlier else waiting.get(key)

        for entry in entries:
            lane = lane_in(entry.action)
            lane = lane and f"\0{lane}"  # No workflow ID has this character.
            of_id = hold_of(entry.workflow_id)
            is_stuck = not holds_lane(entry.error) if of_id is None else of_id
            keys = {entry.workflow_id: is_stuck, **({lane: False} if lane and not is_stuck else {})}
            if of_id is None and not (lane and hold_of(lane) is not None):
                if not (now_us if entry.lease else page.retry_us) < entry.due_us <= latest_us:
                    due.append(entry)
                    page.holds.update(keys)
                    continue
                cause, due_us = _LEASED, min(entry.due_us, now_us + LEASED_US)
                if not entry.lease:
                    cause, due_us = _cause_of(entry, entry.error), entry.due_us
                page.due_us[cause] = min(due_us, page.due_us.get(cause, due_us))
            waiting.update(keys)
            page.holds.update(keys)
        return due

    def _has_room(self) -> bool:
        was_full, self._is_full = self._is_full, len(self._pages) >= PAGES_MAX
        if self._is_full and not was_full:
            text = "about %d rows of fusee_outbox wait, so later rows wait for them too"
            LOGGER.diagnose("outbox-backlog", text, PAGES_MAX * PAGE_ROWS)
        return not self._is_full

    async def _remember(self, entries: list[Entry]) -> None:
        """Make a page of the tail's first rows."""
        page, last = self._tail, entries[-1].id
        if self._outbox.driver.is_postgresql and last - page.after > len(entries):
            # An ID is missing, and PostgreSQL does not commit them in order.
            page.writers = await self._call(self._outbox.running_transactions)
            page.is_incomplete = True  # One may have ended since the read.
        self._tail = _Page(last, _END, is_ready=True)
        page.last, page.ids = last, array("q", (one.id for one in entries))
        self._pages.append(page)
        self._update_index(page, {})

    def _split(self, page: _Page, last: int) -> None:
        """End a page earlier, because late commits have added rows to it."""
        rest = _Page(last, page.last, writers=page.writers, is_incomplete=True)
        self._pages.insert(self._pages.index(page) + 1, rest)
        page.last = last

    def _remove(self, page: _Page) -> None:
        """Add the range of an empty page to the next one."""
        index = self._pages.index(page)
        del self._pages[index]
        if index == len(self._pages):
            self._tail.after, self._tail.is_ready = page.after, True
        else:
            following = self._pages[index]
            following.after, following.writers = page.after, following.writers | page.writers

    def _update_index(self, page: _Page, before: dict[str, bool]) -> None:
        """Note the holds of a page, and have the pages read that have waited for a former one."""
        changed = {
            key for key, _ in before.items() - page.holds.items() if self._first[key] is page
        }
        for key in changed:
            del self._first[key]
        for key in page.holds:
            if (first := self._first.get(key)) is None or first.last > page.last:
                self._first[key] = page
        if not changed:
            return
        self._tail.is_ready = True
        for later in self._pages[self._pages.index(page) + 1 :]:
            for key in later.holds.keys() & changed:
                self._first.setdefault(key, later)
                changed.remove(key)
                later.is_ready = True

    async def _note_ended_writers(self) -> None:
        """Find the pages that may have new rows. A row that was written after those has been read
        before this check, and so cannot overtake them."""
        if writers := frozenset[int]().union(*(page.writers for page in self._pages)):
            ended = await self._call(self._outbox.ended_transactions, writers)
            for page in self._pages:
                if not page.writers.isdisjoint(ended):
                    page.writers, page.is_incomplete = page.writers - ended, True


def _first_batch(due: list[Entry]) -> dict[Entry, int]:
    """Choose the rows that follow the fewest others, so that no ID or lane fills every batch.

    Each comes with the number of deliveries in a row that it takes, its own included.
    """
    of_id: dict[str, int] = {}
    of_lane: dict[str, int] = {}
    depths: list[tuple[Entry, int]] = []
    for entry in due:
        lane = lane_in(entry.action)
        depth = 1 + max(of_id.get(entry.workflow_id, 0), of_lane.get(lane, 0) if lane else 0)
        of_id[entry.workflow_id] = of_lane[lane] = depth
        depths.append((entry, depth))
    return dict(sorted(depths, key=lambda one: one[1])[:BATCH_ROWS_MAX])


def _cause_of(row: Entry | Row, error: str) -> str:
    """Describe an error without what is particular to its row."""
    action = row.action.removesuffix(lane_in(row.action))
    return f"{action}: {without_mark(error).replace(row.workflow_id, '')}"


def _is_near(at_us: int, now_us: int) -> bool:
    return abs(at_us - now_us) < AHEAD_US_MAX


def _read_at(page: _Page) -> int:
    return page.read_at
