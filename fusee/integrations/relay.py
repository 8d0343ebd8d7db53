"""`Relay`, which delivers the outbox to an engine, and deletes results that are no longer needed.

It runs as tasks on the engine's event loop. A synchronous library gets one thread.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from contextvars import Context
from enum import Enum, auto
from typing import TYPE_CHECKING, Any, Final, Self, TypeVar

from msgspec.structs import replace

from fusee.api import requests
from fusee.base import errors
from fusee.base.logging import logger
from fusee.client.deferred_starts import holds_lane
from fusee.integrations import pruning
from fusee.integrations.connection import is_clear, is_transient, run_inline, summary_of
from fusee.integrations.notifications import listen
from fusee.integrations.outbox import Batch, Failure, lane_in
from fusee.io.host.wakeup import wake_loop

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Coroutine

    from fusee.base.measurements import Measurements, OutboxUsage
    from fusee.embed.engine import Engine
    from fusee.integrations.outbox import Outbox, Row
    from fusee.io.host.environment import Threads

T = TypeVar("T")

LOGGER = logger("fusee.database")
RETRY_S_MIN, RETRY_S_MAX = 0.25, 30.0
"""The delay after a failure doubles within these bounds."""
PRUNE_S = 60.0
REPORT_S = 10.0
"""How often a relay publishes the names of the queues, and counts the rows for the metrics."""
STOP_S = 2.0
"""How long stopping waits for the batch in progress."""
REFUSALS: Final = (
    errors.AlreadyRunning,
    errors.AlreadyFinished,
    errors.WorkflowError,
    errors.PayloadTooLarge,
)
"""After any other error, time or a deploy may let the row pass."""
_WITHOUT_DATA: Final = (*REFUSALS, errors.EngineError, errors.UnknownWorkflow, errors.KeyMissing)
"""The messages of these errors quote no payload, so they may be shown despite encryption."""


class _End(Enum):
    """What has become of a row of a batch. After the first alone, its ID goes on in that batch."""

    DELIVERED = auto()
    REFUSED = auto()
    STUCK = auto()
    """Its ID waits for something that may never come, so its lane goes on."""
    WAITING = auto()
    """Its ID and its lane wait for it."""


Delivery = asyncio.Task[_End]


class Relay:
    """Delivers the rows of an outbox to an engine. Create it with `Database.relay`.

    Enter it with `async with` on the engine's event loop, or with `with` in synchronous code. Any
    number of relays may run at once.
    """

    def __init__(
        self, outbox: Outbox, engine: Engine, poll_s: float, lease_s: float, keep_us: int | None
    ) -> None:
        self._outbox = outbox
        self._driver = outbox.driver
        self._engine = engine
        self._environment = engine._environment  # pyright: ignore[reportPrivateUsage]
        self._bridge = engine._state.bridge  # pyright: ignore[reportPrivateUsage]
        self._poll_s = poll_s
        self._lease_s = lease_s
        self._keep_us = keep_us
        self._namespace: str | None = None
        self._threads: Threads | None = None
        self._task: asyncio.Task[None] | None = None
        self._has_news = asyncio.Event()
        self._is_stopping = False
        self._has_seen_clear = False
        self._measurements: Measurements | None = None

    # ------------------------------------------------------------ starting and stopping

    async def __aenter__(self) -> Self:
        if self._task is not None:
            raise RuntimeError("this relay is running already")
        self._engine._client()  # pyright: ignore[reportPrivateUsage]  # It must be open.
        try:
            await self._on_database(self._outbox.has_leased_rows)
        except asyncio.CancelledError:
            self._close_thread()
            raise
        except Exception as error:  # Missing tables are an error now, but an outage is none.
            if not is_transient(error, (OSError, *self._driver.connection_errors)):
                self._close_thread()
                raise
        self._is_stopping, self._has_news = False, asyncio.Event()
        self._task = asyncio.create_task(self._run(), name="fusee-relay", context=Context())
        return self

    async def __aexit__(self, *_: object) -> None:
        self._is_stopping = True
        self._has_news.set()
        if (task := self._task) is not None:
            try:
                await asyncio.wait((task,), timeout=STOP_S)
            finally:
                task.cancel()
                await asyncio.wait((task,))

    async def _run(self) -> None:
        jobs = [self._publish_and_wait, self._measure_and_wait, self._prune_and_wait]
        jobs += [self._listen] if self._driver.is_postgresql else []
        helpers = [asyncio.create_task(self._repeat(job)) for job in jobs]
        try:
            await self._repeat(self._deliver_or_wait)
        finally:
            self._task = None
            for helper in helpers:
                helper.cancel()
            self._close_thread()
            self._show_usage(None)
            await asyncio.wait(helpers)

    def start(self) -> None:
        """Start the relay from synchronous code. It runs until `stop`, or until the engine closes.

        Raises:
            ConfigError: The database lacks Fusee's tables.
            ForkedEngine: The engine was opened before this process was forked.
        """
        self._bridge.call(self.__aenter__)

    def stop(self) -> None:
        """Stop the relay from synchronous code."""
        with suppress(errors.EngineStopped, errors.ForkedEngine):
            self._bridge.call(self.__aexit__)

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    async def drain(self) -> None:
        """Deliver the outbox, and return when only rows with an error are left. It is for tests.

        The relay need not be running. Results whose check is due are checked too.
        """
        try:
            while True:
                if await self._deliver_batch():
                    continue
                if not await self._on_database(self._outbox.has_leased_rows):
                    break
                await asyncio.sleep(min(self._poll_s, RETRY_S_MIN))
            # The rows are delivered. If the engine cannot name its queues, the earlier names stay.
            with suppress(errors.Overloaded, errors.RunStoreDamaged):
                await self._publish_queues()
            await self._prune()
        finally:
            if self._task is None:
                self._close_thread()

    def drain_sync(self) -> None:
        """Call `drain` from synchronous code."""
        self._bridge.call(self.drain)

    async def _repeat(self, job: Callable[[], Awaitable[None]]) -> None:
        """Repeat a job until the relay or the engine stops."""
        failures = 0
        while not self._is_stopping:
            try:
                await job()
                failures = 0
            except errors.EngineStopped:
                return
            except Exception as error:
                LOGGER.warning("the relay has failed, and tries again: %s", summary_of(error))
                await asyncio.sleep(min(_delay_s(failures := failures + 1), self._lease_s))

    async def _on_database(self, work: Callable[..., Coroutine[Any, Any, T]], *args: Any) -> T:
        """Await a coroutine function that uses the database, in the thread if it would block."""
        if self._driver.is_async:
            return await work(*args)
        loop = asyncio.get_running_loop()
        future: asyncio.Future[T] = loop.create_future()

        def take(value: T, error: BaseException | None) -> None:
            if not future.done():
                future.set_result(value) if error is None else future.set_exception(error)

        if self._threads is None:
            self._threads = self._environment.make_threads(1, wake_loop(loop))
        self._threads.submit(lambda: run_inline(work(*args)), Context(), take)
        return await future

    def _close_thread(self) -> None:
        if self._threads is not None:
            self._threads.close()
            self._threads = None

    async def _call(self, request: requests.Request[T]) -> T:
        return await self._engine._client().call(request)  # pyright: ignore[reportPrivateUsage]

    async def _own_namespace(self) -> str:
        """The first call also shows that the group has the format level of the rows' payloads."""
        if self._namespace is None:
            self._namespace = await self._call(requests.NamespaceRequest())
        return self._namespace

    # ------------------------------------------------------------ the outbox

    async def _listen(self) -> None:
        """Wait for notifications. If the relay stops while the thread connects, whichever of the
        two is later closes the connection."""
        opened: list[Any] = []
        is_abandoned = False

        def close() -> None:
            with suppress(IndexError):
                opened.pop().close()

        async def connect() -> None:
            opened.append(await self._driver.connect())
            if is_abandoned:
                close()

        try:
            await self._on_database(connect)
        except asyncio.CancelledError:
            is_abandoned = True
            close()
            raise
        await listen(opened.pop(), self._has_news.set)

    async def _deliver_or_wait(self) -> None:
        self._has_news.clear()
        if not await self._deliver_batch():
            with suppress(TimeoutError):
                async with asyncio.timeout(self._poll_s):
                    await self._has_news.wait()

    async def _deliver_batch(self) -> bool:
        """Lease, deliver and settle some rows. Return whether there were any."""
        await self._own_namespace()
        self._engine.runtime.check_usable()
        now_us = self._environment.clock.wall_us()
        batch = Batch(self._environment.entropy(16).hex(), now_us + int(self._lease_s * 1e6))
        await self._on_database(self._outbox.lease, batch, now_us)
        if not batch.ids:
            return False
        last_of_id: dict[str, Delivery] = {}
        last_of_lane: dict[str, Delivery] = {}
        async with asyncio.TaskGroup() as group:
            for row in batch.rows:
                lane = lane_in(row.action)
                before = last_of_id.get(row.workflow_id), last_of_lane.get(lane)
                last_of_id[row.workflow_id] = group.create_task(self._deliver(row, batch, *before))
                if lane:
                    last_of_lane[lane] = last_of_id[row.workflow_id]
        await self._on_database(self._outbox.settle, batch)
        return True

    async def _deliver(
        self, row: Row, batch: Batch, of_id: Delivery | None, of_lane: Delivery | None
    ) -> _End:
        """Deliver a row after the previous rows of its ID (DB-6) and of its lane (DB-10)."""
        if of_lane is not None and await of_lane is _End.WAITING:
            return _End.WAITING
        if of_id is not None and (before := await of_id) is not _End.DELIVERED:
            return before if before is _End.STUCK else _End.WAITING
        try:
            async with asyncio.timeout(self._lease_s):
                request = await self._checked_request(row)
                if self._environment.clock.wall_us() >= batch.until_us:
                    return _End.WAITING  # Another relay may have the row by now.
                await self._call(request)
        except errors.EngineStopped:
            batch.failed[row.id] = Failure("", due_us=0)
            return _End.WAITING
        except Exception as error:
            batch.failed[row.id] = failure = self._report(row, error)
            if failure.due_us is None:
                return _End.REFUSED
            return _End.WAITING if holds_lane(failure.error) else _End.STUCK
        batch.delivered.append(row.id)
        options = request.options if isinstance(request, requests.StartRequest) else None
        if options is not None and options.debounce_us:
            # Delete it first: the engine soon forgets one that the next row replaces.
            return _End.WAITING
        return _End.DELIVERED

    async def _checked_request(self, row: Row) -> requests.Request[Any]:
        if self._outbox.cipher is not None and is_clear(row.request) and not self._has_seen_clear:
            self._has_seen_clear = True
            text = "row %d of fusee_outbox is not encrypted; give Database(key=...) to its writer"
            LOGGER.warning(text, row.id)
        request = self._outbox.request_of(row)
        if isinstance(request, requests.StartRequest):
            await self._check_start(request)
            return request
        # An earlier run of the ID may have got the signal from another relay (DB-5).
        since = 1
        if row.attempts == 1:
            since = await self._call(requests.NewestRequest(row.workflow_id))
        return replace(request, since=since)

    async def _check_start(self, request: requests.StartRequest) -> None:
        """Check a start against this process's code, as `Engine.start` does."""
        runtime, name, version = self._engine.runtime, request.workflow, request.version
        if (workflow := runtime.registry.find(name, version)) is not None:
            workflow.signature.decode_call(request.input)
        elif runtime.backend.kind.uses_server:
            await self._call(requests.CheckStartRequest(name, version, None))
        else:
            raise errors.UnknownWorkflow(f"workflow {name}@{version} is not registered")

    def _report(self, row: Row, error: Exception) -> Failure:
        """Log a failed delivery, and decide whether and when the row is tried again."""
        text = summary_of(error)
        if self._outbox.cipher is not None and not isinstance(error, _WITHOUT_DATA):
            text = type(error).__name__
        what = f"row {row.id} of fusee_outbox ({row.action} for {row.workflow_id!r})"
        if isinstance(error, REFUSALS):
            LOGGER.error("%s was refused, and is kept: %s", what, text)
            return Failure(text, None)
        delay_s = _delay_s(row.attempts)
        LOGGER.warning("%s was not delivered, and is tried again in %g s: %s", what, delay_s, text)
        return Failure(text, self._environment.clock.wall_us() + int(delay_s * 1e6))

    # ------------------------------------------------------------ reports

    async def _publish_and_wait(self) -> None:
        await self._publish_queues()
        await asyncio.sleep(REPORT_S)

    async def _publish_queues(self) -> None:
        await self._own_namespace()
        queues = await self._call(requests.ListQueuesRequest(skips_store=True))
        await self._on_database(self._outbox.write_queues, [queue.name for queue in queues])

    async def _measure_and_wait(self) -> None:
        """Count the rows without a call to the engine, which may be unable to answer."""
        with suppress(errors.EngineError):  # A replica may still wait for its group.
            self._measurements = self._engine.runtime.measurements
        if self._measurements is not None:
            now_us = self._environment.clock.wall_us()
            self._show_usage(await self._on_database(self._outbox.usage, now_us))
        await asyncio.sleep(REPORT_S)

    def _show_usage(self, usage: OutboxUsage | None) -> None:
        if (measurements := self._measurements) is not None:
            name = self._outbox.name
            others = {one: its for one, its in measurements.outboxes.items() if one != name}
            measurements.outboxes = others if usage is None else {**others, name: usage}

    # ------------------------------------------------------------ results

    async def _prune_and_wait(self) -> None:
        await self._prune()
        await asyncio.sleep(PRUNE_S)

    async def _prune(self) -> None:
        """Check all results that are due (DB-8)."""
        if self._keep_us is None:
            return
        namespace, clock = await self._own_namespace(), self._environment.clock
        due_us = clock.wall_us()
        while rows := await self._on_database(pruning.find_due, self._driver, namespace, due_us):
            runs = list(dict.fromkeys(pruning.run_of(key) for key, _ in rows))
            answers = await self._call(requests.KeysInUseRequest(runs))
            in_use = dict(zip(runs, answers, strict=True))
            backup = await self._call(requests.BackupRequest())
            times = max(clock.wall_us(), due_us + 1), self._keep_us, backup
            checked = [
                (key, pruning.next_marks(in_use[pruning.run_of(key)], unused_us, *times))
                for key, unused_us in rows
            ]
            await self._on_database(pruning.write_marks, self._driver, namespace, checked)


def _delay_s(failures: int) -> float:
    return min(RETRY_S_MAX, RETRY_S_MIN * 2.0 ** min(failures - 1, 20))
