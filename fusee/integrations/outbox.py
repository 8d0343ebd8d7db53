"""The outbox table: requests that commit with the application's transaction.

A row holds a whole request with its request ID, so delivering it twice changes nothing (DB-5). A
relay leases rows, delivers them, and then deletes them.

Row IDs do not commit in order, so no relay remembers how far it has come. It always takes the
lowest rows of the workflow IDs that have no leased or postponed row (DB-6). A start in a queue
also waits for the earlier starts of its lane, which its `action` names (DB-10).
"""

from __future__ import annotations

import time
from itertools import accumulate
from typing import TYPE_CHECKING, NamedTuple

import msgspec

from fusee.api.requests import SignalRequest, StartRequest
from fusee.base.limits import PAYLOAD_BYTES_MAX
from fusee.base.measurements import OutboxUsage
from fusee.client.deferred_starts import check_queue, holds_lane, lane_of, undefined_queue
from fusee.integrations.connection import from_stored, to_stored

if TYPE_CHECKING:
    from collections.abc import Iterable

    from fusee.integrations.connection import Connection, Driver
    from fusee.record.encryption.cipher import Cipher

CHANNEL = "fusee_outbox"
BATCH_ROWS_MAX = 100
BATCH_BYTES = 2 * PAYLOAD_BYTES_MAX
"""A batch takes no further row once it has this size."""
AHEAD_US_MAX = 60_000_000
"""A row that is due this much later than a new lease would end was dated by a wrong clock."""

OutboxRequest = StartRequest | SignalRequest
_decode = msgspec.msgpack.Decoder(OutboxRequest).decode

_INSERT = """
    INSERT INTO fusee_outbox (
        outbox, workflow_id, action, request, created_us, due_us, lease, attempts, error, is_refused
    ) VALUES (:outbox, :workflow_id, :action, :request, :now_us, 0, '', 0, '', false)"""
_WAITING = "FROM fusee_outbox AS own WHERE outbox = :outbox AND is_refused = false"
_FIND_DUE = f"""
    SELECT id, workflow_id, action, length(request) {_WAITING} AND id > :after AND :now_us >= (
        SELECT coalesce(max(other.due_us), 0) FROM fusee_outbox AS other
        WHERE other.due_us <= :latest_us
        AND other.workflow_id = own.workflow_id AND other.outbox = own.outbox
    ) ORDER BY id LIMIT {BATCH_ROWS_MAX}"""
"""With NOT EXISTS instead of `max`, PostgreSQL would read the whole backlog for each batch."""
_FIND_SKIPPED = f"""
    SELECT action, cause, min(id) FROM (
        SELECT id, action, (
            SELECT substr(other.error, 1, 20) FROM fusee_outbox AS other
            WHERE other.workflow_id = own.workflow_id AND other.outbox = own.outbox
            AND other.due_us > :now_us AND other.due_us <= :latest_us
            ORDER BY other.due_us DESC LIMIT 1
        ) AS cause {_WAITING} AND id > :after AND id < :last AND id NOT IN ({{ids}})
    ) AS skipped GROUP BY action, cause"""
"""The rows that `_FIND_DUE` has passed over, with the error for which their IDs wait."""
_LEASE = """
    UPDATE fusee_outbox SET lease = :lease, due_us = :until_us, attempts = attempts + 1
    WHERE id IN ({ids}) AND (due_us <= :now_us OR due_us > :latest_us) AND is_refused = false"""
_READ_LEASED = """
    SELECT id, workflow_id, action, request, attempts FROM fusee_outbox
    WHERE id IN ({ids}) AND lease = :lease"""
_DELETE = "DELETE FROM fusee_outbox WHERE id IN ({ids}) AND lease = :lease"
_REPORT = """
    UPDATE fusee_outbox SET lease = '', due_us = :due_us, error = :error, is_refused = :is_refused
    WHERE id = :id AND lease = :lease"""
_RELEASE = """
    UPDATE fusee_outbox SET lease = '', due_us = 0, attempts = attempts - 1
    WHERE id IN ({ids}) AND lease = :lease"""
_FIND_LEASED = f"SELECT id {_WAITING} AND lease != '' LIMIT 1"
_COUNT = """
    SELECT is_refused, count(*), min(created_us) FROM fusee_outbox
    WHERE outbox = :outbox GROUP BY is_refused"""
_QUEUES_ROW = "FROM fusee_results WHERE namespace = 'queues' AND step_key = :outbox"
_WRITE_QUEUES = """
    INSERT INTO fusee_results (namespace, step_key, result, check_us, unused_us)
    VALUES ('queues', :outbox, :names, 0, 0)
    ON CONFLICT (namespace, step_key) DO UPDATE SET result = :names"""
_IN_QUEUE = " in queue "


class _Due(NamedTuple):
    id: int
    workflow_id: str
    action: str
    size_bytes: int


class Row(NamedTuple):
    """A leased row. `attempts` counts this lease, and the earlier ones that may have sent it."""

    id: int
    workflow_id: str
    action: str
    request: bytes
    attempts: int


class Failure(NamedTuple):
    """Why a row was not delivered, and when to try again. A refused row has no such time."""

    error: str
    due_us: int | None


class Batch(msgspec.Struct):
    """The rows under one lease, and what has become of them."""

    lease: str
    until_us: int
    ids: list[int] = []
    rows: list[Row] = []
    """Those that may be delivered, in order: no earlier row of their IDs has another lease."""
    delivered: list[int] = []
    failed: dict[int, Failure] = {}


class Outbox:
    """The rows of one application in the outbox table."""

    def __init__(self, driver: Driver, name: str, cipher: Cipher | None) -> None:
        self.driver = driver
        self.name = name
        self.cipher = cipher

    async def add(self, connection: Connection, request: OutboxRequest) -> None:
        """Write a row in the application's transaction. Raises `UnknownQueue`."""
        if isinstance(request, StartRequest):
            if name := undefined_queue(request):
                check_queue(name, await self._read_queues(connection) or None)
            lane = lane_of(request)
            action = f"start {request.workflow}{lane and _IN_QUEUE}{lane}"
        else:
            action = f"signal {request.name}"
        place, notifies = self._place(request.workflow_id), self.driver.is_postgresql
        await connection.execute(
            _INSERT,
            outbox=self.name,
            workflow_id=request.workflow_id,
            action=action,
            request=to_stored(msgspec.msgpack.encode(request), self.cipher, place),
            now_us=time.time_ns() // 1000,
        )
        if notifies:
            await connection.execute(f"NOTIFY {CHANNEL}")  # It is sent at the commit.

    async def _read_queues(self, connection: Connection) -> list[str]:
        rows = (await connection.execute(f"SELECT result {_QUEUES_ROW}", outbox=self.name)).rows
        return msgspec.json.decode(bytes(rows[0][0]), type=list[str]) if rows else []

    async def write_queues(self, names: list[str]) -> None:
        """Tell the processes that write rows which queues the engine has (DB-11)."""
        async with self.driver.begin() as connection:
            if await self._read_queues(connection) == names:
                return
        async with self.driver.begin() as connection:
            encoded = msgspec.json.encode(names)
            await connection.execute(_WRITE_QUEUES, outbox=self.name, names=encoded)

    def request_of(self, row: Row) -> OutboxRequest:
        """Raises `KeyMissing`, `DecodeError`, or msgspec's error for a row of a later release."""
        request: OutboxRequest = _decode(
            from_stored(row.request, self.cipher, self._place(row.workflow_id))
        )
        return request

    def _place(self, workflow_id: str) -> str:
        return f"{workflow_id!r} in the outbox {self.name!r}"

    async def lease(self, batch: Batch, now_us: int) -> None:
        """Fill a batch with rows that are due, or whose due time no correct clock has set."""
        times = {"now_us": now_us, "latest_us": batch.until_us + AHEAD_US_MAX}
        due = await self._find_due(times)
        before = accumulate((row.size_bytes for row in due), initial=0)
        batch.ids = [row.id for row, size in zip(due, before, strict=False) if size < BATCH_BYTES]
        if not batch.ids:
            return
        async with self.driver.begin() as connection:
            lease, times = batch.lease, {**times, "until_us": batch.until_us}
            await connection.execute(_with_ids(_LEASE, batch.ids), lease=lease, **times)
            leased = await connection.execute(_with_ids(_READ_LEASED, batch.ids), lease=lease)
        rows = {row[0]: Row(*row) for row in leased.rows}
        order = _Order()
        for one in due:
            if one.id not in rows:  # Another relay was faster, or the batch is full.
                order.hold(one.id, one.action, one.workflow_id)
        batch.rows = [rows[one.id] for one in order.passing(due) if one.id in rows]

    async def _find_due(self, times: dict[str, int]) -> list[_Due]:
        """Return the lowest rows that wait for no earlier row of their IDs or their lanes."""
        order, after = _Order(), 0
        while True:
            values = {"outbox": self.name, "after": after, **times}
            # Its own transaction: SQLite does not wait for a writer's lock after it has read.
            async with self.driver.begin() as connection:
                page = [_Due(*row) for row in (await connection.execute(_FIND_DUE, **values)).rows]
                if any(lane_in(one.action) for one in page) or (after and page):
                    sql = _with_ids(_FIND_SKIPPED, [one.id for one in page])
                    skipped = await connection.execute(sql, last=page[-1].id, **values)
                    for action, cause, row_id in skipped.rows:
                        if holds_lane(cause or ""):
                            order.hold(row_id, action)
            if (due := order.passing(page)) or len(page) < BATCH_ROWS_MAX:
                return due
            after = page[-1].id

    async def settle(self, batch: Batch) -> None:
        """Delete the delivered rows, note the errors of others, and release the rest."""
        async with self.driver.begin() as connection:
            lease = batch.lease
            if batch.delivered:
                await connection.execute(_with_ids(_DELETE, batch.delivered), lease=lease)
            for row_id, (error, due_us) in batch.failed.items():
                report = {"error": error, "due_us": due_us or 0, "is_refused": due_us is None}
                await connection.execute(_REPORT, id=row_id, lease=lease, **report)
            if len(batch.delivered) + len(batch.failed) < len(batch.ids):
                await connection.execute(_with_ids(_RELEASE, batch.ids), lease=lease)

    async def usage(self, now_us: int) -> OutboxUsage:
        """Count the rows. This reads all of them."""
        async with self.driver.begin() as connection:
            rows = (await connection.execute(_COUNT, outbox=self.name)).rows
        found = {bool(is_refused): (count, created_us) for is_refused, count, created_us in rows}
        (waiting, oldest_us), (refused, _) = found.get(False, (0, now_us)), found.get(True, (0, 0))
        return OutboxUsage(waiting, refused, max(0, now_us - oldest_us) / 1e6)

    async def has_leased_rows(self) -> bool:
        """Return whether a relay is delivering rows, or has ended while it did."""
        async with self.driver.begin() as connection:
            return bool((await connection.execute(_FIND_LEASED, outbox=self.name)).rows)


class _Order:
    """The workflow IDs and the lanes that wait, each with the lowest row for which it waits."""

    def __init__(self) -> None:
        self._ids: dict[str, int] = {}
        self._lanes: dict[str, int] = {}

    def hold(self, row_id: int, action: str, workflow_id: str | None = None) -> None:
        """Make the later rows of a row's lane and ID wait for it."""
        if lane := lane_in(action):
            self._lanes[lane] = min(row_id, self._lanes.get(lane, row_id))
        if workflow_id is not None:
            self._ids[workflow_id] = min(row_id, self._ids.get(workflow_id, row_id))

    def passing(self, rows: list[_Due]) -> list[_Due]:
        """Return the rows that need not wait. Each of the others holds back those after it."""
        passing: list[_Due] = []
        for row in rows:
            of_id, of_lane = self._ids.get(row.workflow_id), self._lanes.get(lane_in(row.action))
            if any(first is not None and first < row.id for first in (of_id, of_lane)):
                self.hold(row.id, row.action, row.workflow_id)
            else:
                passing.append(row)
        return passing


def lane_in(action: str) -> str:
    """Return the lane that the action of a row names, or ""."""
    return action.partition(_IN_QUEUE)[2] if action.startswith("start ") else ""


def _with_ids(sql: str, ids: Iterable[int]) -> str:
    return sql.format(ids=", ".join(f"{row_id:d}" for row_id in ids))
