"""Execute client requests on this engine.

Every answer, including a refusal, waits at the engine's gate until the state that it depends on is
committed. When the engine stops, every waiting call gets `EngineStopped`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Sequence
from functools import partial
from types import MethodType
from typing import TYPE_CHECKING, Any, ParamSpec, TypeVar

from msgspec.structs import asdict, astuple, replace

from fusee.api import requests
from fusee.api.archive_report import ArchiveReport
from fusee.api.encryption import check_call
from fusee.api.run_options import checked_headers
from fusee.base.errors import (
    AlreadyRunning,
    ConfigError,
    EngineStopped,
    FuseeError,
    NotPrimary,
    Overloaded,
    RunHeld,
    RunStoreDamaged,
    UnknownWorkflow,
)
from fusee.base.format_levels import FormatLevel
from fusee.base.ids import Ticket
from fusee.base.limits import INDEX_IDLE_S, PAYLOAD_BYTES_WARN, WAITING_CALLS_MAX
from fusee.base.version import __version__
from fusee.client.actor import log_action
from fusee.client.results import UnobservedFailures, within
from fusee.client.waiters import fail_in_batches
from fusee.engine.command_types import ControlResult
from fusee.engine.commands import complete, delete, restore_pause, start
from fusee.engine.commands import query as query_command
from fusee.engine.commands import signal as signal_command
from fusee.engine.commands import update as update_command
from fusee.engine.commands.control import control
from fusee.engine.commands.limits import change_limit, permits_of
from fusee.engine.commands.start import StartPolicy
from fusee.engine.commands.with_start import start_with_message
from fusee.engine.commit_log import Pressure
from fusee.engine.encryption import check_readable, without_data
from fusee.engine.finishing import RunFinishing
from fusee.engine.lifecycle import is_loading
from fusee.engine.lookup import CommandRefusal, not_found
from fusee.engine.outbox.reopening import when_notified
from fusee.engine.reports import describe
from fusee.engine.reports.list_types import ListRequest
from fusee.engine.reset_types import ResetResult, StoredTurns
from fusee.engine.run_index import IndexMiss
from fusee.engine.run_state import FinishedRun, RunState
from fusee.engine.update_index import UpdateCaller, UpdateEntry, UpdateReply, UpdateStage
from fusee.record.codec.payload import large_payload
from fusee.record.kinds import NO_ACTOR, Actor, AnyRecord, Closed, Outcome, Started, Status
from fusee.record.schedules import DESCRIBE_QUERY, SCHEDULE_ID_PREFIX, SCHEDULE_WORKFLOW
from fusee.wire.calls import StartMessage, StartReply

if TYPE_CHECKING:
    from fusee.api.run_options import RunOptions
    from fusee.client.broker_service import BrokerService
    from fusee.client.search import SearchService
    from fusee.engine.command_types import Deleted
    from fusee.engine.core import Core
    from fusee.engine.permits import LimitInfo
    from fusee.engine.reports.journal_reader import JournalReader
    from fusee.engine.reports.list_types import QueueInfo, RunCount, RunPage
    from fusee.engine.reports.page_types import ItemPage, JournalPage, Overview, StatusCounts
    from fusee.record.kinds import AuditEntry

T = TypeVar("T")
P = ParamSpec("P")
Handler = Callable[[Any], Coroutine[Any, Any, Any]]
"""Executes the requests of one type."""
AnyReset = requests.ResetRequest | requests.ForkRequest

ADMISSION_TIMEOUT_S = 30.0
FINISHING_WAIT_S = 25.0
"""How long a signal waits for a finishing run that no timer ends. A retrying caller gives up after
30 s, and must get the refusal before that."""
NOT_OWNED = "the shard of this ID has moved to another worker"
_CLOCK_STEP_S = 0.01
"""A loop may fire a timer slightly before its time."""
REPLAY_POLLS_MAX, REPLAY_POLL_S = 200, 0.005
"""The answer to a reset or a retry waits this long for the replay, to report a hold."""
_CONTINUED, _FAILED, _NO_PRESSURE = Status.CONTINUED, Status.FAILED, Pressure.NONE
_TERMINATED = Status.TERMINATED


class LocalDispatcher:
    """Executes requests on one engine. Use it on the application's loop.

    `check_usable` raises if the engine may not take calls, and `on_bug` stops the engine. A server
    and a worker change how requests are executed with `register` and `wrap`. Only this class
    assigns its fields.
    """

    def __init__(
        self,
        core: Core,
        loop: asyncio.AbstractEventLoop,
        check_usable: Callable[[], None],
        warn: Callable[[str], None],
        on_bug: Callable[[BaseException], None],
        entropy: Callable[[int], bytes],
        confirm: Callable[[Callable[[bool], object]], None] | None = None,
        *,
        python: str,
        versions_of: Callable[[str], Sequence[str]],
        step_lease_s: float,
    ) -> None:
        self.core = core
        self.loop = loop
        self.check_usable = check_usable
        self.warn = warn
        self._on_bug = on_bug
        self.entropy = entropy
        """Generates the IDs of calls that come without one."""
        self._confirm = confirm
        """Asks a quorum whether this engine is still the primary; None if it is standalone."""
        self.search: SearchService | None = None
        """Answers lists and counts; None if there is no run store."""
        self.group_id = b""
        """The ID of the run store's group; empty if there is no store."""
        self.versions_of = versions_of
        """Returns the versions of a workflow that this engine or another worker has."""
        self._step_lease_s = step_lease_s
        self.broker: BrokerService | None = None
        """Made for the first request about a remote step, and dropped when the reign ends."""
        self.router: requests.Caller | None = None
        """Reaches the IDs of other workers; None if this engine has all IDs."""
        self.waiters: set[asyncio.Future[Any]] = set()
        """The futures of all waiting calls. Only a hot path may bypass `wait_for` to add one."""
        self.bound_answer = self.answer
        """`answer`, bound only once for that path."""
        self.unobserved = UnobservedFailures(core, loop)
        self.waiting_for_room = 0
        """How many calls are waiting for the log's backpressure to end."""
        self._waiting_for_runs = 0
        self._room: asyncio.Event = asyncio.Event()
        self.python = python
        """The version of Python that a start records."""
        self._journals: JournalReader | None = None
        self._journals_expiry: asyncio.TimerHandle | None = None
        self._handlers: dict[type, Handler] = {
            requests.StartRequest: self._start,
            requests.SignalRequest: self._signal,
            requests.QueryRequest: self._query,
            requests.CompleteRequest: self._complete,
            requests.CheckTokenRequest: self._check_token,
            requests.HeartbeatRequest: self._heartbeat,
            requests.ListLimitsRequest: self._list_limits,
            requests.ChangeLimitRequest: self._change_limit,
            requests.NamespaceRequest: self._namespace,
            requests.KeysInUseRequest: self._keys_in_use,
            requests.ListQueuesRequest: self._list_queues,
            requests.ChangeQueueRequest: self._change_queue,
            requests.UpdateRequest: self._update,
            requests.UpdateResultRequest: self._update_result,
            requests.DeleteRequest: self._delete,
            requests.ControlRequest: self._control,
            requests.ResetRequest: self._reset,
            requests.ForkRequest: self._fork,
            requests.StoredTurnsRequest: self._stored_turns,
            requests.RetryRequest: self._retry,
            requests.ResultRequest: self._result,
            requests.ShowRequest: self._show,
            requests.JournalPageRequest: self._journal_page,
            requests.ReadItemsRequest: self._read_items,
            requests.StatusCountsRequest: self._status_counts,
            requests.OverviewRequest: self._overview,
            requests.NewestRequest: self._newest,
            requests.ListRunsRequest: self._runs,
            requests.CountRunsRequest: self._count,
            requests.BackupRequest: self._backup,
            requests.EndRestorePauseRequest: self._end_restore_pause,
            requests.OutcomesRequest: self._accept_outcomes,
            requests.OffersRequest: self._call_broker,
            requests.OfferEventsRequest: self._call_broker,
            requests.PollStepsRequest: self._call_broker,
            requests.AppendAuditRequest: self._append_audit,
            requests.ReadAuditRequest: self._read_audit,
            requests.StoreCallRequest: _needs_server,
            requests.ListStoredCallsRequest: _needs_server,
            requests.ChangeStoredCallRequest: _needs_server,
        }

    @property
    def format_level(self) -> int:
        """See `Caller.format_level`."""
        return self.core.log.format_level

    def call(self, request: requests.Request[T]) -> Coroutine[Any, Any, T]:
        """Execute a request on this engine; see `Caller.call`."""
        if self.core.encryption.refuses_data:
            check_call(self.core, request)
        return self._handlers[type(request)](request)

    def register(self, request_type: type[requests.Request[Any]], handler: Handler) -> None:
        """Add or replace the handler of a type of request."""
        self._handlers[request_type] = handler

    def wrap(
        self,
        wrapper: Callable[[Handler, Any], Coroutine[Any, Any, Any]],
        request_type: type[requests.Request[Any]] | None = None,
    ) -> None:
        """Put `wrapper` around the handler of one type of request, or around each present handler.

        It gets the handler that it replaces, and the request.
        """
        for kind in self._handlers if request_type is None else (request_type,):
            self._handlers[kind] = partial(wrapper, self._handlers[kind])

    def use_store(self, search: SearchService, group_id: bytes) -> None:
        """Answer from a run store that has been opened, or has replaced the previous one."""
        self.search, self.group_id = search, group_id

    def use_router(self, router: requests.Caller) -> None:
        """Reach the server and the other workers through a worker's router."""
        self.router = router

    def actor_of(self, by: str, reason: str) -> Actor:
        """Return what the record of an action may hold at the group's level (K-4, CT-14)."""
        return Actor(by, reason) if self.format_level >= FormatLevel.ACTORS else NO_ACTOR

    def open_broker(self) -> BrokerService:
        """Return the broker of this reign."""
        if self.broker is None:
            from fusee.client.broker_service import BrokerService  # Most applications need none.

            permits = permits_of(self.core)
            self.broker = BrokerService(self.answer, self.wait_for, self._step_lease_s, permits)
        return self.broker

    def open_journals(self) -> JournalReader:
        """Return the reader of journal pages, which is cleared when it has been idle."""
        from fusee.engine.reports.journal_reader import JournalReader  # A late import (LI-1).

        if self._journals is None:
            self._journals = JournalReader()
        if self._journals_expiry is not None:
            self._journals_expiry.cancel()
        self._journals_expiry = self.loop.call_later(INDEX_IDLE_S, self._journals.clear)
        return self._journals

    # ------------------------------------------------------------ waiting

    async def wait(self, begin: Callable[[Callable[[Any], None]], None]) -> Any:
        """Call `begin` with a callback, and return the value that is passed to that callback."""
        future: asyncio.Future[Any] = self.loop.create_future()
        self.guarded(begin, partial(self.answer, future))
        return await self.wait_for(future)

    def answer(self, future: asyncio.Future[Any], value: object) -> None:
        """Give a waiting call its value, unless that call has ended."""
        if not future.done():
            future.set_result(value)
            self.core.wakeup.has_answered = True

    async def wait_for(self, future: asyncio.Future[T]) -> T:
        """Wait for a future, which fails if the engine stops or loses its role."""
        self.waiters.add(future)
        try:
            return await future
        finally:
            self.waiters.discard(future)

    async def wait_for_index(self, miss: IndexMiss) -> None:
        """Wait for the answer to a worker's look-up. Raises `NotPrimary` for another's ID."""
        self.check_usable()
        if not self.core.owns(miss.workflow_id):
            raise NotPrimary(NOT_OWNED)
        await self.wait(lambda take: miss.when_known(partial(take, None)))

    async def confirmed(self) -> None:
        """Wait until a quorum confirms that this engine is still the primary (Q-1, CA-2, K-2).

        An answer that reports state needs this, or a deposed primary could report stale state. An
        acknowledgement does not, because its own record is committed.
        """
        if self._confirm is None:
            return
        if self.core.gate.shut:  # A call between two waits has missed the stop (CA-10).
            self.check_usable()
        future: asyncio.Future[bool] = self.loop.create_future()
        self._confirm(partial(self.answer, future))
        if not await self.wait_for(future):
            raise NotPrimary("this replica is no longer the primary; ask the next one")

    def guarded(self, call: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """Call into the engine, and stop the engine if that raises anything but a refusal.

        An interrupted call may have left half of a change in memory, and nothing that depends on it
        may commit. A corrupt run is detected before anything changes, so it fails only this call.
        So is an `IndexMiss`, after which a worker executes the request again.
        """
        try:
            return call(*args, **kwargs)
        except (CommandRefusal, RunStoreDamaged, IndexMiss):
            raise
        except BaseException as error:
            self._on_bug(error)
            raise

    async def committed(self, ticket: Ticket) -> None:
        """Wait until everything up to `ticket` is committed."""
        future: asyncio.Future[None] = self.loop.create_future()
        self.core.gate.when(ticket, partial(self.answer, future), None)
        await self.wait_for(future)

    def fail_waiters(self, error: NotPrimary) -> None:
        """Fail all waiting calls, in batches, because this engine is no longer the primary."""
        waiters, self.waiters = self.waiters, set()
        fail_in_batches(self.loop, waiters, lambda: error)
        self._drop_broker()
        self._room.set()

    def stop(self, error: EngineStopped) -> None:
        """Fail all waiting calls, because the engine has stopped."""
        for future in self.waiters:
            if not future.done():
                future.set_exception(error)
        self.waiters.clear()
        self._drop_broker()
        self.unobserved.log_all()
        if self._journals is not None:
            self._journals.clear()
        self._room.set()

    def _drop_broker(self) -> None:
        if self.broker is not None:
            self.broker.close()
            self.broker = None

    def wake_if_room(self) -> None:
        """Wake the calls that wait for room, if the log takes new work again."""
        if not self._is_under_pressure():
            self._room.set()

    async def admit(self) -> None:
        """Wait while the log is under pressure. Raises `Overloaded`; nothing is appended then."""
        self.check_usable()
        if self.core.log.pressure is _NO_PRESSURE:
            return
        if self.waiting_for_room >= WAITING_CALLS_MAX:
            raise Overloaded(
                f"{WAITING_CALLS_MAX} calls are already waiting for the disk; try again later"
            )
        self.waiting_for_room += 1
        try:
            async with asyncio.timeout(ADMISSION_TIMEOUT_S):
                while self._is_under_pressure():
                    self._room.clear()
                    await self._room.wait()
                    self.check_usable()
        except TimeoutError:
            text = (
                f"the disk did not catch up within {ADMISSION_TIMEOUT_S:g} s; nothing was done, so"
                " try again later"
            )
            raise Overloaded(text) from None
        finally:
            self.waiting_for_room -= 1

    def _is_under_pressure(self) -> bool:
        return self.core.log.pressure is not _NO_PRESSURE

    async def call_or_refuse(self, call: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """Call into the engine; raise a refusal only once the state behind it is committed."""
        try:
            return self.guarded(call, *args, **kwargs)
        except CommandRefusal as refused:
            error = await self.error_of(refused)
        raise error

    async def error_of(self, refused: CommandRefusal) -> FuseeError:
        """Return the error of a refusal, once the state behind it is committed."""
        await self.committed(refused.ticket)
        await self.confirmed()
        return refused.error

    async def _send_signal(self, workflow_id: str, send: Callable[[], T], *, may_start: bool) -> T:
        """Like `call_or_refuse`, but wait while the run is finishing and cannot read it (SG-8)."""
        until_s = self.loop.time() + FINISHING_WAIT_S
        while True:
            try:
                return self.guarded(send)
            except (CommandRefusal, IndexMiss) as raised:
                refused = raised.with_traceback(None)
            if isinstance(refused, IndexMiss):
                # If the whole request were executed again, its 25 s would begin again.
                await self.wait_for_index(refused)
                await self.admit()
                continue
            if not isinstance(refused, RunFinishing):
                raise await self.error_of(refused)
            if refused.closes_soon:
                until_s = self.loop.time() + FINISHING_WAIT_S
            elif not refused.may_wait or self.loop.time() >= until_s - _CLOCK_STEP_S:
                error = await self.error_of(refused)
                advice = "; nothing was done, so send it again when the run has closed"
                raise AlreadyRunning(f"{error}{advice}", refused.run) if may_start else error
            del refused  # A waiter must not keep a run in memory (PK-5).
            await self.wait_for_run(workflow_id, until_s)
            await self.admit()

    async def wait_for_run(self, workflow_id: str, until_s: float) -> None:
        """Wait for the next turn or the close of a finishing run, at most until a time."""
        if self._waiting_for_runs >= WAITING_CALLS_MAX:
            raise Overloaded(
                f"{WAITING_CALLS_MAX} signals already wait for runs to close; try again later"
            )
        future: asyncio.Future[None] = self.loop.create_future()
        wake, by_id = partial(self.answer, future, None), self.core.signal_callers
        callers = by_id.setdefault(workflow_id, {})
        callers[wake] = None
        timer = self.loop.call_at(until_s, wake)
        self._waiting_for_runs += 1
        try:
            await self.wait_for(future)
        finally:
            self._waiting_for_runs -= 1
            timer.cancel()
            del callers[wake]
            if not callers and by_id.get(workflow_id) is callers:
                del by_id[workflow_id]

    # ------------------------------------------------------------ calls

    async def _start(self, request: requests.StartRequest) -> StartReply:
        workflow_id, policy = request.workflow_id, StartPolicy(request.on_conflict, request.reuse)
        assert request.retention_s is not None, "the engine that has the workflow has set it"
        if request.workflow == SCHEDULE_WORKFLOW and request.message is None:
            raise UnknownWorkflow(
                f"the workflow {SCHEDULE_WORKFLOW!r} is built in, and cannot be started directly;"
                " create a schedule with engine.schedules.put or `fusee schedule create`"
            )
        await self.admit()
        log, trace_context = self.core.log, request.trace_context
        level = log.format_level
        if trace_context:
            trace_context = request.at_level(level).trace_context
        started = Started(
            request.workflow,
            request.version,
            request.input,
            request.request_id,
            log.now_us(),
            self.python,
            __version__,
            request.retention_s,
            request.attributes,
            trace_context,
            level,
        )
        following: tuple[AnyRecord, ...] = ()
        if request.options is not None:
            request.options.check_level(started.format_level)
            following = request.options.records(started.at_us)
            if request.options.headers:  # They may have come from another process.
                started = started.with_headers(checked_headers(request.options.headers))
        if request.options is not None and request.options.debounce_us:
            admitted = await self._debounce(request, started, request.options)
        elif request.message is None:
            admitted = await self.call_or_refuse(
                start.start, self.core, workflow_id, started, policy, following
            )
        else:
            send = partial(self._start_with_message, request, started, request.message)
            admitted = await self._send_signal(workflow_id, send, may_start=True)
        # Not earlier: a worker executes the request again after a look-up has missed its cache.
        if len(started.input) > PAYLOAD_BYTES_WARN:
            self.warn(large_payload(f"the input of {workflow_id!r}", len(started.input)))
        if admitted.warning:
            self.warn(admitted.warning)
        # A schedule has no input, which a command and an engine encode differently.
        if admitted.input_differs and request.workflow != SCHEDULE_WORKFLOW:
            self.warn(
                f"start of {workflow_id!r} returned an existing run, which has another input, or"
                " another workflow or signal under this request ID; the new one is ignored"
            )
        if request.is_acknowledged:
            await self.committed(admitted.ticket)
            if not admitted.started_by_me:
                await self.confirmed()
        return StartReply(
            admitted.run.ordinal, admitted.started_by_me, admitted.input_differs, admitted.is_next
        )

    async def _debounce(
        self, request: requests.StartRequest, started: Started, options: RunOptions
    ) -> start.StartAdmission:
        from fusee.engine.commands.debounce import debounce  # A late import (LI-1).

        if request.message is not None:
            raise ValueError("a start with a signal or an update cannot be debounced")
        following, times_us = (
            options.records(started.at_us),
            (options.debounce_us, options.debounce_max_us),
        )
        return await self.call_or_refuse(
            debounce, self.core, request.workflow_id, started, following, *times_us
        )

    def _start_with_message(
        self, request: requests.StartRequest, started: Started, message: StartMessage
    ) -> start.StartAdmission:
        started = replace(started, at_us=self.core.log.now_us())  # The call may have waited.
        following = () if request.options is None else request.options.records(started.at_us)
        policy = StartPolicy(request.on_conflict, request.reuse)
        return start_with_message(
            self.core, request.workflow_id, started, policy, following, message
        )

    async def _signal(self, request: requests.SignalRequest) -> bool:
        workflow_id, ordinal, name, payload, _, since, by, reason, call_id = astuple(request)
        await self.admit()
        unique = request.id_or_new(self.entropy)
        send = partial(
            signal_command.signal, self.core, workflow_id, ordinal, name, unique, payload, since
        )
        if by:
            send = partial(send, actor=self.actor_of(by, reason))
        if call_id:
            send = partial(send, call_id=call_id)
        signalled = await self._send_signal(workflow_id, send, may_start=False)
        if len(payload) > PAYLOAD_BYTES_WARN:
            self.warn(large_payload(f"signal {name!r} to {workflow_id!r}", len(payload)))
        if signalled.input_differs:
            self.warn(
                f"signal {unique!r} of {workflow_id!r} came again with another value or name, and"
                f" is dropped; the first is kept. Give this {name!r} an ID of its own"
            )
        await self.committed(signalled.ticket)
        return signalled.input_differs

    async def _control(self, request: requests.ControlRequest) -> ControlResult:
        # It does not wait for room: stopping a run may be what relieves the log.
        self.check_usable()
        result, ticket = await self.call_or_refuse(
            control,
            self.core,
            request.workflow_id,
            request.ordinal,
            request.action,
            request.reason,
            request.id_or_new(self.entropy),
            is_retry=request.is_retry and request.request_id is not None,
            by=self.actor_of(request.by, "").by,
        )
        await self.committed(ticket)
        if not result.has_changed:
            await self.confirmed()
        return result

    async def _reset(self, request: requests.ResetRequest) -> ResetResult:
        from fusee.engine.commands.reset import reset  # A late import (LI-1).

        await self.admit()
        result, ticket = await self.call_or_refuse(
            reset,
            self.core,
            request.workflow_id,
            request.ordinal,
            request.id_or_new(self.entropy),
            **self._reset_options(request),
        )
        return await self._answer_reset(request, result, ticket)

    async def _fork(self, request: requests.ForkRequest) -> ResetResult:
        from fusee.engine.commands import fork  # A late import (LI-1).

        core, workflow_id, unique = self.core, request.workflow_id, request.id_or_new(self.entropy)
        await self.admit()
        found = await self.call_or_refuse(fork.find_fork, core, workflow_id, unique)
        if found is None:
            address = request.source_id, request.source_ordinal
            source = fork.source_of(core, *address, await self._all_turns(*address))
            await self.admit()
            found = await self.call_or_refuse(
                fork.fork, core, workflow_id, source, unique, **self._reset_options(request)
            )
        return await self._answer_reset(request, *found)

    def _reset_options(self, request: AnyReset) -> dict[str, Any]:
        return {
            "to": request.to,
            "reapply": request.reapply,
            "version": request.version,
            "versions_of": self.versions_of,
            "confirmed_to": request.confirmed_to,
            "is_dry_run": request.is_dry_run,
            "actor": self.actor_of(request.by, request.reason),
        }

    async def _answer_reset(
        self, request: AnyReset, result: ResetResult, ticket: Ticket
    ) -> ResetResult:
        await self.committed(ticket)
        if request.is_dry_run:
            await self.confirmed()
            return result
        return await self._with_state(request.workflow_id, result)

    async def _all_turns(self, workflow_id: str, ordinal: int) -> StoredTurns:
        """Fetch the committed turns of a run, which may belong to another worker."""
        caller = self.router or self
        turns: list[bytes] = []
        while True:
            page = await caller.call(requests.StoredTurnsRequest(workflow_id, ordinal, len(turns)))
            turns += page.turns
            if len(turns) >= page.count:
                return replace(page, turns=turns)

    async def _stored_turns(self, request: requests.StoredTurnsRequest) -> StoredTurns:
        from fusee.engine.commands.fork import turns_of  # A late import (LI-1).

        read = partial(turns_of, first=request.first)
        return await self._read_run(request.workflow_id, request.ordinal, read)

    async def _retry(self, request: requests.RetryRequest) -> ResetResult:
        from fusee.engine.commands.reset import retry  # A late import (LI-1).

        workflow_id, ordinal, member = request.workflow_id, request.ordinal, request.member
        await self.admit()
        unique, actor = request.id_or_new(self.entropy), self.actor_of(request.by, request.reason)
        result, ticket = await self.call_or_refuse(
            retry, self.core, workflow_id, ordinal, member, unique, actor
        )
        await self.committed(ticket)
        return await self._with_state(workflow_id, result)

    async def _with_state(self, workflow_id: str, result: ResetResult) -> ResetResult:
        """Add to the result of a reset or a retry whether its run is held or has failed at once."""
        if self.core.remote is not None:  # Wait until the parent has linked the run again (CH-7).
            await self.wait(partial(when_notified, self.core, workflow_id))
        for _ in range(REPLAY_POLLS_MAX):
            run = self.core.table.find(workflow_id, result.ordinal)
            if not isinstance(run, RunState) or not (is_loading(run) or run.queued):
                break
            await asyncio.sleep(REPLAY_POLL_S)
        self.check_usable()
        run = self.core.table.find(workflow_id, result.ordinal)
        if run is not None:
            held = run.held.reason if isinstance(run, RunState) and run.held else None
            result = replace(result, held=held, has_failed=run.closed_status is _FAILED)
            await self.committed(_ticket_of(run))
        await self.confirmed()
        return result

    async def _update(self, request: requests.UpdateRequest) -> UpdateReply:
        workflow_id, ordinal, name, payload, *_ = astuple(request)
        await self.admit()
        if update_command.is_suspended_schedule(self.core, workflow_id):
            raise RunHeld(restore_pause.PAUSED_TEXT, restore_pause.RESTORED)
        given = request.id_or_new(self.entropy)
        asked = UpdateEntry(given, name, payload)
        send = partial(update_command.update, self.core, workflow_id, ordinal, asked)
        reply = await self._wait_for_update(send, wants_result=False)
        if len(payload) > PAYLOAD_BYTES_WARN:
            self.warn(large_payload(f"update {name!r} to {workflow_id!r}", len(payload)))
        if reply.input_differs:
            self.warn(
                f"update {given!r} of {workflow_id!r} came again with another name or value; the"
                " caller gets the result of the first"
            )
        if workflow_id.startswith(SCHEDULE_ID_PREFIX) and reply.stage is not UpdateStage.REFUSED:
            await self._report_schedule_change(replace(request, update_id=given))
        return reply

    async def _report_schedule_change(self, request: requests.UpdateRequest) -> None:
        from fusee.client import audit  # A late import (LI-1).

        action, name = request.name, request.workflow_id.removeprefix(SCHEDULE_ID_PREFIX)
        reason = "" if action == "pause" else request.reason  # The note is user data.
        log_action(f"sent {action!r} to schedule {name!r}", request.by, reason)
        self.check_usable()
        await audit.record(self, "schedule", name, action, request)
        await self.committed(self.core.log.appended)

    async def _update_result(self, request: requests.UpdateResultRequest) -> UpdateReply:
        self.check_usable()
        join = partial(update_command.await_result, self.core, *astuple(request))
        return await self._wait_for_update(join, wants_result=True)

    async def _wait_for_update(
        self, attach: Callable[[UpdateCaller], None], *, wants_result: bool
    ) -> UpdateReply:
        future: asyncio.Future[UpdateReply | FuseeError] = self.loop.create_future()
        caller = UpdateCaller(partial(self.answer, future), wants_result)
        await self.call_or_refuse(attach, caller)
        try:
            answer = await self.wait_for(future)
        finally:
            caller.withdraw()
        if isinstance(answer, FuseeError) or answer.stage is UpdateStage.REFUSED:
            await self.confirmed()  # A refusal has no record that a quorum has committed.
        if isinstance(answer, FuseeError):
            raise answer
        return answer

    async def _delete(self, request: requests.DeleteRequest) -> Deleted:
        from fusee.client import audit  # A late import (LI-1).

        core, workflow_id, ordinal = self.core, request.workflow_id, request.ordinal
        await self.admit()
        if found := await self.call_or_refuse(delete.find_deletable, core, workflow_id, ordinal):
            # The entry comes first, so no run is deleted without one.
            await audit.record(self, "run", f"{workflow_id}/{found}", "delete", request)
            self.check_usable()
            ordinal = found
        deleted, ticket = await self.call_or_refuse(delete.delete, core, workflow_id, ordinal)
        await self.committed(ticket)
        if deleted.was_there:
            run = f"{workflow_id}/{deleted.ordinal}"
            log_action(f"deleted run {run!r}", request.by, request.reason)
        else:
            await self.confirmed()
        return deleted

    async def _append_audit(self, request: requests.AppendAuditRequest) -> None:
        from fusee.client import audit  # A late import (LI-1).

        request.check_level(self.format_level)
        await self.admit()
        audit.append(self, request.kind, request.entry)
        await self.committed(self.core.log.appended)

    async def _read_audit(self, request: requests.ReadAuditRequest) -> list[list[AuditEntry]]:
        from fusee.client import audit  # A late import (LI-1).

        entries = await audit.read(self, request)
        await self.confirmed()
        return entries

    async def _backup(self, request: requests.BackupRequest) -> ArchiveReport:
        self.check_usable()
        await self.confirmed()
        log = self.core.log
        return ArchiveReport(log.recent_us, log.committed_op, self.core.is_paused)

    async def _end_restore_pause(self, request: requests.EndRestorePauseRequest) -> bool:
        await self.admit()
        was_paused, ticket = self.guarded(restore_pause.resume, self.core)
        await self.committed(ticket)
        await self.confirmed()
        return was_paused

    async def _complete(self, request: requests.CompleteRequest) -> None:
        """Record the outcome of a completion, after its run's code has checked a value (CP-4)."""
        core, token, payload = self.core, request.token, request.payload
        await self.admit()
        if not request.is_failure and await self.call_or_refuse(complete.is_open, core, token):
            name = f"{complete.CHECK_QUERY}{token.position}"
            ask = partial(
                query_command.query, core, token.workflow_id, token.ordinal, name, payload
            )
            answer = await self.wait(ask)
            await self.admit()
            # If the operation has ended meanwhile, the caller gets that refusal instead.
            is_refused = isinstance(answer, BaseException)
            if is_refused and await self.call_or_refuse(complete.is_open, core, token):
                await self.confirmed()
                raise answer
        outcome = Outcome.FAILURE if request.is_failure else Outcome.VALUE
        ticket = await self.call_or_refuse(complete.complete, core, token, outcome, payload)
        await self.committed(ticket)

    async def _check_token(self, request: requests.CheckTokenRequest) -> None:
        await self.admit()
        await self.call_or_refuse(complete.is_open, self.core, request.token)

    async def _heartbeat(self, request: requests.HeartbeatRequest) -> None:
        token, details = request.token, request.details
        await self.admit()
        ticket = await self.call_or_refuse(complete.heartbeat, self.core, token, details)
        await self.committed(ticket)
        await self.confirmed()  # Most heartbeats append nothing.

    async def _list_limits(self, request: requests.ListLimitsRequest) -> list[LimitInfo]:
        from fusee.client import audit  # A late import (LI-1).

        self.check_usable()
        limits = permits_of(self.core).describe()  # Only committed changes are in force.
        limits = await audit.with_changes(self, "limit", limits, hides_data=request.hides_data)
        await self.confirmed()
        return limits

    async def _change_limit(self, request: requests.ChangeLimitRequest) -> list[LimitInfo]:
        from fusee.client import audit  # A late import (LI-1).

        name, size, request_id, per_us, burst, *_ = astuple(request)
        await self.admit()
        await self.call_or_refuse(change_limit, self.core, name, size, per_us, burst, request_id)
        if size is None:
            action, detail, text = "reset", "", f"reset limit {name!r}"
        else:
            options = audit.bounds_text({"per_us": per_us, "burst": burst})
            values = f"{size}, {options}" if options else str(size)
            action, detail, text = "set", f"size={values}", f"set limit {name!r} to {values}"
        await audit.record(self, "limit", name, action, request, detail)
        await self.committed(self.core.log.appended)
        log_action(text, request.by, request.reason)
        limits = [info for info in permits_of(self.core).describe() if info.name == name]
        return await audit.with_changes(self, "limit", limits, hides_data=True)

    async def _namespace(self, request: requests.NamespaceRequest) -> str:
        from fusee.engine.commands import namespace  # Most applications never ask.

        request.check_level(self.format_level)
        await self.admit()
        self.guarded(namespace.record_namespace, self.core, self.group_id)
        await self.committed(self.core.log.appended)
        return namespace.read_namespace(self.core.table)

    async def _keys_in_use(self, request: requests.KeysInUseRequest) -> list[bool]:
        from fusee.engine.commands.namespace import are_keys_in_use

        self.check_usable()
        answers = [are_keys_in_use(self.core.table, *run) for run in request.runs]
        await self.committed(self.core.log.appended)
        await self.confirmed()
        return answers

    async def _call_broker(self, request: requests.Request[Any]) -> Any:
        self.check_usable()
        if self.broker is None:
            request.check_level(self.format_level)
        return await (self.broker or self.open_broker()).call(request)

    async def _list_queues(self, request: requests.ListQueuesRequest) -> list[QueueInfo]:
        from fusee.client import audit  # Late imports (LI-1).
        from fusee.engine.queues.runs import describe_queues

        self.check_usable()
        if request.skips_store:
            await self.confirmed()
        elif self.search is not None:  # Only the store knows paused runs, and a quorum confirms.
            await self.ask_store(lambda search: search.catch_up())
        self.check_usable()
        queues = describe_queues(self.core, skips_store=request.skips_store)
        await self.committed(self.core.log.appended)
        if request.skips_store:
            return queues
        return await audit.with_changes(self, "queue", queues, hides_data=request.hides_data)

    async def _change_queue(self, request: requests.ChangeQueueRequest) -> list[QueueInfo]:
        from fusee.client import audit  # Late imports (LI-1).
        from fusee.engine.queues.runs import change_queue, describe_queues

        request.check_level(self.format_level)
        await self.admit()
        verb, bounds = request.verb, request.bounds
        await self.call_or_refuse(change_queue, self.core, verb, bounds, request.request_id)
        queues = [info for info in describe_queues(self.core) if info.name == bounds.name]
        given = audit.bounds_text({**asdict(bounds), "name": None})
        await audit.record(self, "queue", bounds.name, verb, request, given)
        await self.committed(self.core.log.appended)
        done = {"pause": "paused", "resume": "resumed"}.get(verb, verb)
        text = f"{done} queue {bounds.name!r}{' to ' if given else ''}{given}"
        log_action(text, request.by, request.reason)
        return await audit.with_changes(self, "queue", queues, hides_data=True)

    async def _accept_outcomes(self, request: requests.OutcomesRequest) -> None:
        """Record the step outcomes of an earlier primary, for the steps that are still pending.

        Returns once they are durable, so that the sender may forget them.
        """
        # Imported here because a standalone engine has no earlier primary.
        from fusee.engine.outcome_transfer import accept

        await self.admit()
        self.guarded(accept, self.core, request.outcomes)
        await self.committed(self.core.log.appended)
        await self.confirmed()  # A primary that is itself deposed may not know these steps.

    async def _query(self, request: requests.QueryRequest) -> bytes:
        if request.name != DESCRIBE_QUERY or not request.workflow_id.startswith(SCHEDULE_ID_PREFIX):
            return await self._ask_run(request)
        from fusee.client import audit  # A late import (LI-1).

        name = request.workflow_id.removeprefix(SCHEDULE_ID_PREFIX)
        return await audit.describe_schedule(self, name, self._ask_run(request))

    async def _ask_run(self, request: requests.QueryRequest) -> bytes:
        """Call a query handler; the answer waits until the state that it read is durable."""
        self.check_usable()
        if self.core.is_paused:  # A query needs the run's code to run.
            raise RunHeld(restore_pause.PAUSED_TEXT, restore_pause.RESTORED)
        workflow_id, ordinal, name, payload = astuple(request)
        answer = await self.wait(
            lambda take: query_command.query(self.core, workflow_id, ordinal, name, payload, take)
        )
        await self.confirmed()
        if isinstance(answer, BaseException):
            raise answer
        assert isinstance(answer, bytes)
        return answer

    async def not_found(
        self, workflow_id: str, ordinal: int | None, *, hides_data: bool = True
    ) -> FuseeError:
        """Return the error for a run that is not there, once that fact is durable."""
        error = not_found(self.core.table, workflow_id, ordinal)
        await self.committed(self.core.log.appended)
        if error.gone:
            from fusee.client.audit import with_deletion  # A late import (LI-1).

            error = await with_deletion(self, workflow_id, error, hides_data=hides_data)
        await self.confirmed()
        return error

    async def _show(
        self, request: requests.ShowRequest
    ) -> tuple[describe.RunInfo, list[describe.JournalEntry]]:
        def read(
            found: RunState | FinishedRun,
        ) -> tuple[describe.RunInfo, list[describe.JournalEntry]]:
            if request.hides_data:
                found = without_data(found)
            info = describe.describe(found, self.core.journal_limits, self.core.table)
            if not request.with_journal:
                return info, []
            return info, describe.journal(found, full_inputs=request.full_inputs)

        if request.signal_id is not None and (brief := await self._signal_state(request)):
            return brief, []
        info, entries = await self._read_run(
            request.workflow_id, request.ordinal, read, hides_data=request.hides_data
        )
        if info.later_runs:
            await self.committed(self.core.log.appended)
        return info, entries

    async def _signal_state(self, request: requests.ShowRequest) -> describe.RunInfo | None:
        """Describe what has become of a signal, once the run's code has had its turn."""
        from fusee.engine.reports import unread_signal  # A late import (LI-1).

        workflow_id, signal_id = request.workflow_id, request.signal_id or ""
        for _ in range(REPLAY_POLLS_MAX):
            if not unread_signal.is_undecided(self.core.table.remembered(workflow_id), signal_id):
                break
            await asyncio.sleep(REPLAY_POLL_S)
        read = partial(
            unread_signal.describe_signal, signal_id=signal_id, hides_data=request.hides_data
        )
        return await self._read_run(workflow_id, request.ordinal, read)

    async def _journal_page(self, request: requests.JournalPageRequest) -> JournalPage:
        workflow_id, ordinal, first, limit, hides_data = astuple(request)
        core, journals = self.core, self.open_journals()
        while True:
            self.check_usable()
            run = journals.find(core.table, workflow_id, ordinal, hides_data=hides_data)
            if run is None:
                raise await self.not_found(workflow_id, ordinal, hides_data=hides_data)
            if journals.advance(run, hides_data=hides_data):
                break
            await asyncio.sleep(0)
        limits, now_us = core.journal_limits, core.log.now_us()
        page = journals.page(core.table, run, first, limit, limits, now_us, hides_data=hides_data)
        await self.committed(core.log.appended if page.info.later_runs else run.last_ticket)
        await self.confirmed()
        return page

    def _read_items(self, request: requests.ReadItemsRequest) -> Coroutine[Any, Any, ItemPage]:
        from fusee.client.streams import read_items  # A late import (LI-1).

        return read_items(self, request)

    async def _overview(self, request: requests.OverviewRequest) -> Overview:
        return await self.ask_store(lambda search: search.overview(*astuple(request)))

    async def _status_counts(self, request: requests.StatusCountsRequest) -> StatusCounts:
        return await self.ask_store(lambda search: search.count_statuses(*astuple(request)))

    async def _newest(self, request: requests.NewestRequest) -> int:
        return await self._read_run(request.workflow_id, None, lambda found: found.ordinal)

    async def _read_run(
        self,
        workflow_id: str,
        ordinal: int | None,
        read: Callable[[RunState | FinishedRun], T],
        *,
        hides_data: bool = True,
    ) -> T:
        self.check_usable()
        found = self.core.table.find(workflow_id, ordinal)
        if found is None:
            raise await self.not_found(workflow_id, ordinal, hides_data=hides_data)
        value = read(found)
        await self.committed(_ticket_of(found))
        await self.confirmed()
        return value

    async def _runs(self, request: requests.ListRunsRequest) -> RunPage:
        return await self.ask_store(lambda search: search.find(ListRequest(*astuple(request))))

    async def _count(self, request: requests.CountRunsRequest) -> RunCount:
        wanted = ListRequest(request.query, keys=request.keys)
        return await self.ask_store(lambda search: search.count(wanted))

    async def ask_store(self, ask: Callable[[SearchService], Coroutine[Any, Any, T]]) -> T:
        """Ask the run store in a task, which ends if the engine stops or loses its role."""
        # Confirm first: afterwards the engine knows all that its node had decided (FR-2).
        await self.confirmed()
        self.check_usable()
        assert self.search is not None, "an engine without a run store lists nothing"
        future: asyncio.Future[T] = self.loop.create_future()

        def take(answer: asyncio.Task[T]) -> None:
            error = None if answer.cancelled() else answer.exception()
            if future.done():
                return  # The engine has stopped, or the caller has been cancelled.
            if error is None:
                future.set_result(answer.result())
            else:
                future.set_exception(error)

        task = self.loop.create_task(ask(self.search))
        task.add_done_callback(take)
        try:
            return await self.wait_for(future)
        except Exception:
            self.check_usable()  # The store may be closed because another replica leads.
            raise
        finally:
            task.cancel()

    async def _result_of_next(self, workflow_id: str, ordinal: int | None) -> tuple[int, Closed]:
        """Wait for the end of a chain, and then for that of the chain which follows it (QU-10)."""
        await self._result(requests.ResultRequest(workflow_id, ordinal))
        last = self.core.table.follow(workflow_id, ordinal)
        if last is None:
            raise await self.not_found(workflow_id, ordinal)
        return await self._result(requests.ResultRequest(workflow_id, last.ordinal + 1))

    async def _result(self, request: requests.ResultRequest) -> tuple[int, Closed]:
        """Wait for the end of a run, or of the last of those that continue it (CN-4)."""
        self.check_usable()
        if request.is_next:
            ending = self._result_of_next(request.workflow_id, request.ordinal)
            if request.timeout_s is None:
                return await ending
            return await within(ending, request.timeout_s, request.workflow_id)
        table, workflow_id, asked = self.core.table, request.workflow_id, request.ordinal
        found = table.find(workflow_id, asked) or table.follow(workflow_id, asked)
        if found and found.closed_status not in (None, _CONTINUED) and not request.is_exact:
            found = table.follow(workflow_id, found.ordinal)  # It may have been reset.
        if found is None:
            raise await self.not_found(workflow_id, asked, hides_data=False)
        ordinal = asked or found.ordinal
        if request.timeout_s is not None:
            del found
            unlimited = self._result(requests.ResultRequest(workflow_id, ordinal))
            return await within(unlimited, request.timeout_s, workflow_id)
        while True:
            key = found.workflow_id, found.ordinal
            if found.closed_status is None:
                del found  # A waiter must not keep a run in memory (PK-5).
                future: asyncio.Future[RunState] = self.loop.create_future()
                take = MethodType(self.bound_answer, future)  # One object; `partial` makes four.
                table.awaited.setdefault(key, []).append(take)
                self.waiters.add(future)
                try:
                    found = await future
                except BaseException:
                    table.stop_waiting(key, take)
                    raise
                finally:
                    self.waiters.discard(future)
            elif isinstance(found, RunState):
                await self.committed(found.last_ticket)
            may_be_reset = found.closed_status is _TERMINATED and not request.is_exact
            if found.closed_status is not _CONTINUED and not may_be_reset:
                break
            following = table.follow(*key)
            if following is None:  # It was deleted while the waiters were being woken.
                raise not_found(table, *key)
            if following.ordinal == found.ordinal:
                break
            self.check_usable()  # A call between two waits misses a stop or a failover.
            found, following = following, None
        if found.closed_status is _FAILED:
            self.unobserved.observe(f"{found.workflow_id}/{found.ordinal}")
        closed = found.closed()
        if self.core.encryption.encrypts:
            check_readable(found, [closed])
        return ordinal, closed


async def _needs_server(request: requests.Request[Any]) -> None:
    raise ConfigError("only a server stores calls; open this directory with `fusee server`")


def _ticket_of(found: RunState | FinishedRun) -> Ticket:
    return Ticket(0) if isinstance(found, FinishedRun) else found.last_ticket
