"""The outbox table: requests that commit with the application's transaction.

A row holds a whole request with its request ID, so delivering it twice changes nothing (DB-5). A
relay leases rows, delivers them, and then deletes them.

A row waits for the earlier rows of its workflow ID (DB-6). A start in a queue also waits for the
earlier starts of its lane, which its `action` names (DB-10). `backlog.py` finds the rows that wait
for nothing.
"""

import time
from collections import defaultdict
from collections.abc import AsyncGenerator, Callable, Iterable
from contextlib import asynccontextmanager
from itertools import accumulate
from typing import NamedTuple

import msgspec

from fusee.api.requests import SignalRequest, StartRequest
from fusee.base.limits import PAYLOAD_BYTES_MAX
from fusee.base.measurements import OutboxUsage
from fusee.client.deferred_starts import check_queue, lane_of, undefined_queue
from fusee.integrations.connection import Connection, Driver, from_stored, to_stored
from fusee.integrations.outbox_scope import outbox_scope
from fusee.io.host.simulated import is_simulated
lazy from fusee.record.encryption.cipher import Cipher

BATCH_ROWS_MAX = 100
BATCH_BYTES = 2 * PAYLOAD_BYTES_MAX
"""A batch takes no further row once it has this size."""
AHEAD_US_MAX = 60_000_000
"""A row that is due this much later than a new lease would end was dated by a wrong clock."""
RETRY_S_MIN, RETRY_S_MAX = 0.25, 30.0
"""The delay after a failure doubles within these bounds."""
IDLE_S_MAX = 10
"""PostgreSQL ends a relay's transaction after this pause, so that its row locks stop no other."""
ON_WRITE: dict[Callable[[], None], str] = {}
"""What wakes each relay of this process, with the name of its outbox (DB-20)."""
MARK = "; it may have arrived after "
"""In the error of a row whose outcome is unknown, this precedes the microseconds since 1970."""
_LAPSED = f"OutcomeUnknown: a relay has not reported back{MARK}"

OutboxRequest = StartRequest | SignalRequest
_decode = msgspec.msgpack.Decoder(OutboxRequest).decode

_INSERT = """
    INSERT INTO fusee_outbox (
        outbox, workflow_id, action, request, created_us, due_us, lease, attempts, error, is_refused
    ) VALUES (:outbox, :workflow_id, :action, :request, :now_us, 0, '', 0, '', false)"""
_WAITING = "FROM fusee_outbox WHERE outbox = :outbox AND is_refused = false"
_READ = f"""
    SELECT id, workflow_id, action, length(request), due_us, lease, error {_WAITING}
    AND id > :after AND id <= :last ORDER BY id LIMIT :limit"""
_LEASE = """
    UPDATE fusee_outbox SET lease = :lease, due_us = :until_us, attempts = attempts + 1,
    error = CASE
        WHEN lease = '' OR error LIKE :marked THEN error
        ELSE :lapsed || CAST(due_us - :lease_us AS TEXT)
    END
    WHERE id IN ({ids}) AND (due_us <= :now_us OR due_us > :latest_us) AND is_refused = false"""
"""The relay whose lease has lapsed may have sent the row (DB-22)."""
_READ_LEASED = """
    SELECT id, workflow_id, action, request, attempts, error, created_us FROM fusee_outbox
    WHERE id IN ({ids}) AND lease = :lease"""
_DELETE = "DELETE FROM fusee_outbox WHERE id IN ({ids}) AND lease = :lease"
_REPORT = """
    UPDATE fusee_outbox SET lease = '', due_us = :due_us, error = :error, is_refused = :is_refused
    WHERE id IN ({ids}) AND lease = :lease"""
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
_LIMIT_IDLE = f"SELECT set_config('idle_in_transaction_session_timeout', '{IDLE_S_MAX}s', true)"
_SNAPSHOT = "SELECT CAST(txid_current_snapshot() AS TEXT)"
_IN_QUEUE = " in queue "


class Entry(NamedTuple):
    """A row that has not been refused, without its request."""

    id: int
    workflow_id: str
    action: str
    size_bytes: int
    due_us: int
    lease: str
    error: str


class Row(NamedTuple):
    """A leased row. `attempts` counts this lease, and the earlier ones that may have sent it."""

    id: int
    workflow_id: str
    action: str
    request: bytes
    attempts: int
    error: str
    created_us: int


class Failure(NamedTuple):
    """Why a row was not delivered, and when to try again. A refused row has no such time."""

    error: str
    due_us: int | None


class Batch(msgspec.Struct):
    """The rows under one lease, and what has become of them."""

    lease: str
    since_us: int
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
            lane = lane_of(request)
            action = f"start {request.workflow}{lane and _IN_QUEUE}{lane}"
        else:
            action = f"signal {request.name}"
        place = self._place(request.workflow_id)
        async with outbox_scope(connection, self.driver):
            if isinstance(request, StartRequest) and (name := undefined_queue(request)):
                check_queue(name, await self._read_queues(connection) or None)
            await connection.execute(
                _INSERT,
                outbox=self.name,
                workflow_id=request.workflow_id,
                action=action,
                request=to_stored(msgspec.msgpack.encode(request), self.cipher, place),
                now_us=time.time_ns() // 1000,
            )
        for wake, name in ON_WRITE.copy().items():
            if name == self.name:
                wake()

    async def _read_queues(self, connection: Connection) -> list[str]:
        rows = (await connection.execute(f"SELECT result {_QUEUES_ROW}", outbox=self.name)).rows
        return msgspec.json.decode(bytes(rows[0][0]), type=list[str]) if rows else []

    async def write_queues(self, names: list[str]) -> None:
        """Tell the processes that write rows which queues the engine has (DB-11)."""
        async with self.driver.begin_for_relay() as connection:
            if await self._read_queues(connection) == names:
                return
        async with self.driver.begin_for_relay() as connection:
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

    async def read(self, after: int, last: int, limit: int) -> list[Entry]:
        """Return the first rows with IDs above `after` and up to `last`."""
        # Its own transaction: SQLite does not wait for a writer's lock after it has read.
        async with self.driver.begin_for_relay() as connection:
            connection.keep_open()  # A relay asks ten times a second.
            values = {"outbox": self.name, "after": after, "last": last, "limit": limit}
            return [Entry(*row) for row in (await connection.execute(_READ, **values)).rows]

    async def running_transactions(self) -> frozenset[int]:
        """Return the IDs of PostgreSQL's transactions that have written, and may not have ended."""
        async with self.driver.begin_for_relay() as connection:
            ((snapshot, own),) = (await connection.execute(f"{_SNAPSHOT}, txid_current()")).rows
        listed, first_unlisted = _running_in(snapshot)
        return listed.union(range(first_unlisted, own))

    async def ended_transactions(self, asked: frozenset[int]) -> frozenset[int]:
        """Return those of some transactions that have ended."""
        async with self.driver.begin_for_relay() as connection:
            ((snapshot,),) = (await connection.execute(_SNAPSHOT)).rows
        listed, first_unlisted = _running_in(snapshot)
        return frozenset(one for one in asked - listed if one < first_unlisted)

    @asynccontextmanager
    async def _changing(self, *, durable: bool = False) -> AsyncGenerator[Connection]:
        async with self.driver.begin_for_relay(durable=durable) as connection:
            if (
                self.driver.is_postgresql and not is_simulated()
            ):  # A test may share the transaction.
                await connection.execute(_LIMIT_IDLE)
            yield connection

    async def lease(self, batch: Batch, due: list[Entry]) -> None:
        """Fill a batch with the first of some rows, if they are still due.

        The commit is durable, and so is then every earlier one that has written a row (DB-23).
        """
        before = accumulate((row.size_bytes for row in due), initial=0)
        batch.ids = [row.id for row, size in zip(due, before, strict=False) if size < BATCH_BYTES]
        lease, now_us, until_us = batch.lease, batch.since_us, batch.until_us
        async with self._changing(durable=True) as connection:
            await connection.execute(
                _with_ids(_LEASE, batch.ids),
                lease=lease,
                now_us=now_us,
                until_us=until_us,
                latest_us=until_us + AHEAD_US_MAX,
                lease_us=until_us - now_us,
                marked=f"%{MARK}%",
                lapsed=_LAPSED,
            )
            leased = await connection.execute(_with_ids(_READ_LEASED, batch.ids), lease=lease)
        rows = {row[0]: Row(*row) for row in leased.rows}
        ids: set[str] = set()
        lanes: set[str] = set()
        for one in due:
            lane = lane_in(one.action)
            if one.id in rows and one.workflow_id not in ids and not (lane and lane in lanes):
                batch.rows.append(rows[one.id])
            else:  # Another relay was faster, or the batch is full.
                ids.add(one.workflow_id)
                lanes.add(lane)

    async def settle(self, batch: Batch) -> None:
        """Delete the delivered rows, note the errors of others, and release the rest."""
        failed: defaultdict[Failure, list[int]] = defaultdict(list)
        for row_id, failure in batch.failed.items():
            failed[failure].append(row_id)
        async with self._changing() as connection:
            lease = batch.lease
            if batch.delivered:
                await connection.execute(_with_ids(_DELETE, batch.delivered), lease=lease)
            for (error, due_us), ids in failed.items():
                report = {"error": error, "due_us": due_us or 0, "is_refused": due_us is None}
                await connection.execute(_with_ids(_REPORT, ids), lease=lease, **report)
            if len(batch.delivered) + len(batch.failed) < len(batch.ids):
                await connection.execute(_with_ids(_RELEASE, batch.ids), lease=lease)

    async def usage(self, now_us: int) -> OutboxUsage:
        """Count the rows. This reads all of them."""
        async with self.driver.begin_for_relay() as connection:
            rows = (await connection.execute(_COUNT, outbox=self.name)).rows
        found = {bool(is_refused): (count, created_us) for is_refused, count, created_us in rows}
        (waiting, oldest_us), (refused, _) = found.get(False, (0, now_us)), found.get(True, (0, 0))
        return OutboxUsage(waiting, refused, max(0, now_us - oldest_us) / 1e6)

    async def has_leased_rows(self) -> bool:
        """Return whether a relay is delivering rows, or has ended while it did."""
        async with self.driver.begin_for_relay() as connection:
            return bool((await connection.execute(_FIND_LEASED, outbox=self.name)).rows)


def retry_delay_s(failures: int) -> float:
    """Return how long to wait after a number of failures in a row."""
    return min(RETRY_S_MAX, RETRY_S_MIN * 2.0 ** min(failures - 1, 20))


def _running_in(snapshot: str) -> tuple[frozenset[int], int]:
    """Return the running transactions that a snapshot lists, and the ID where that list ends."""
    _, end, listed = snapshot.split(":")
    return frozenset(int(one) for one in listed.split(",") if one), int(end)


def lane_in(action: str) -> str:
    """Return the lane that the action of a row names, or ""."""
    return action.partition(_IN_QUEUE)[2] if action.startswith("start ") else ""


def _with_ids(sql: str, ids: Iterable[int]) -> str:
    return sql.format(ids=", ".join(f"{row_id:d}" for row_id in ids))
