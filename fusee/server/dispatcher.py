"""Execute the requests that reach a server from operators: the command line, the UI and the API.

The server answers what concerns no single ID, and sends the rest to the owner of the ID's shard. If
the shard has no owner, it answers reads from its own table, so runs can be inspected without a
worker. If the shard is vacant, it also records the requests that control a run (SV-17).
"""

import asyncio
from collections.abc import Coroutine
from typing import Any, cast

import msgspec
from msgspec.structs import replace

from fusee.api import requests
from fusee.api.code_types import CodeTypes
from fusee.api.encryption import KEY_NEEDED, without_key
from fusee.base.errors import KeyMissing, NotPrimary, OutcomeUnknown, Overloaded, UnknownWorkflow
from fusee.client.actor import log_action
from fusee.client.forwarding import value_of
from fusee.engine.commands.restore_pause import PAUSE_ID, end_pause, means_paused, resume_groups
from fusee.engine.encryption.policy import has_marker
from fusee.record.encryption.turns import unreadable_in
from fusee.record.kinds import Status
from fusee.record.schedules import SCHEDULE_WORKFLOW
from fusee.server.control import ControlRecorder
from fusee.server.fleet_changes import FleetChange
from fusee.server.reign import Reign, can_read
from fusee.server.routing import no_worker_has, reply_of
from fusee.server.session import PendingCall
from fusee.wire.worker_messages import NO_WORKER, Answer, Retry
lazy from fusee.base.fleets import FleetInfo
lazy from fusee.client.code_types import merged
lazy from fusee.client.local import Handler, LocalDispatcher
lazy from fusee.engine.command_types import ControlResult
lazy from fusee.engine.stored_calls import StoredCallInfo
lazy from fusee.server.coordinator import Coordinator
lazy from fusee.server.stored_calls import StoredCalls

NO_WORKER_TRIES = 3
"""How often a request with a time limit queues while no worker is connected; 2 s each time."""
LAPSE_TRIES = 12
"""The same for a request that the server records itself once the last lease has lapsed."""
_NOT_LAPSED = (
    "no worker is connected, and a lost one may still act for this run until its lease has lapsed;"
    " nothing was done, so try again"
)
_encode = msgspec.msgpack.Encoder().encode


class ServerHandlers:
    """The handlers by which a server's `LocalDispatcher` differs from an engine's.

    They raise `NotPrimary` for a call that was lost, and the server's router then repeats it.
    """

    def __init__(self, local: LocalDispatcher, coordinator: Coordinator) -> None:
        self._local = local
        self._core = local.core
        self._coordinator = coordinator
        self._control_lock = asyncio.Lock()
        self._fleet_lock = asyncio.Lock()

    def register(self) -> None:
        """Have the dispatcher use these handlers."""
        local = self._local
        local.skip_journal_waits()
        local.wrap(self._route)
        local.wrap(self._in_reign, requests.AppendAuditRequest)
        local.wrap(self._in_reign, requests.ChangeLimitRequest)
        local.wrap(self._in_reign, requests.CorrectClockRequest)
        local.wrap(self._in_reign, requests.NamespaceRequest)
        local.register(requests.CheckStartRequest, self._check_start)
        local.register(requests.CodeTypesRequest, self._code_types)
        local.register(requests.EndRestorePauseRequest, self._end_restore_pause)
        local.register(requests.RelayRequest, self._relay)
        local.register(requests.StoreCallRequest, self._store_call)
        local.register(requests.ListStoredCallsRequest, self._list_stored_calls)
        local.register(requests.ChangeStoredCallRequest, self._change_stored_call)
        local.register(requests.ListFleetsRequest, self._list_fleets)
        local.register(requests.ChangeFleetRequest, self._change_fleet)

    def _route[T](self, handler: Handler, request: requests.Request[T]) -> Coroutine[Any, Any, T]:
        workflow_id = request.routing_id
        if workflow_id is None:
            return handler(request)
        return self._call_owner(workflow_id, request, handler)

    def _reign(self) -> Reign:
        self._local.check_usable()
        reign = self._coordinator.reign
        if reign is None:
            raise NotPrimary("this server is not the primary")
        return reign

    async def _call_owner[T](
        self, workflow_id: str, request: requests.Request[T], read: Handler
    ) -> T:
        """Send a request to the owner of its ID. `read` answers it from the server's own table."""
        if has_marker(self._core) and not self._is_end_without_data(request):
            request = without_key(request)  # The server must not see user data (EN-6).
        tries = 0
        control = cast("object", request)  # Narrowing `request` itself would lose its result type.
        while True:
            reign = self._reign()
            shard = _lease_for(reign, workflow_id)
            is_unowned = reign.leases.owner_of(shard) is None
            is_readable = is_unowned and can_read(self._core.table, request)
            if is_readable or self._is_page_of_ended_run(request):
                return cast("T", await read(request))
            if isinstance(control, requests.ControlRequest) and reign.leases.is_vacant(shard):
                if (result := await self._record_control(reign, control)) is not None:
                    return cast("T", result)
                continue
            sent = _with_version(reign, request)
            encoded = _encode(sent)
            end = await self._ask(reign, workflow_id, encoded, sent.needed_code, sent.copied_id)
            if isinstance(end, Answer):
                return request.result_of(value_of(reply_of(end.reply)))
            if end.may_have_begun:
                raise NotPrimary(end.text)
            if end.is_unknown:
                raise UnknownWorkflow(end.text)
            tries = tries + 1 if end.text == NO_WORKER or end.fleet else 0
            if isinstance(control, requests.ControlRequest):
                if tries >= LAPSE_TRIES:
                    raise Overloaded(_NOT_LAPSED)
            elif tries >= NO_WORKER_TRIES and not request.is_unlimited:
                raise Overloaded(end.text)

    async def _record_control(
        self, reign: Reign, request: requests.ControlRequest
    ) -> ControlResult | None:
        """Record a request and its close policies. Return None if a worker has come first."""
        recorder = ControlRecorder(self._core, reign.log, reign.leases)
        async with self._control_lock:
            if not await self._stays_vacant(reign, request.workflow_id):
                return None
            request_id = request.id_or_new(self._local.entropy)
            result = await self._local.call_or_refuse(recorder.record, request, request_id)
            while recorder.policies and await self._stays_vacant(reign, request.workflow_id):
                self._local.guarded(recorder.apply_policies)
            await self._local.committed(self._core.log.appended)
        await self._local.confirmed()
        return result

    async def _stays_vacant(self, reign: Reign, workflow_id: str) -> bool:
        """Wait until the table has every append, and return whether an ID's shard is vacant."""
        core = self._core
        while self._reign() is reign:
            if not reign.leases.is_vacant(_lease_for(reign, workflow_id)):
                return False
            if core.gate.committed >= core.log.appended:
                return True
            await self._local.committed(core.log.appended)
        raise NotPrimary("this server has lost its role during the call")

    def _is_end_without_data(self, request: requests.Request[Any]) -> bool:
        """Return whether a request awaits a termination that has no reason, and so needs no key."""
        if not isinstance(request, requests.ResultRequest) or request.is_exact or request.is_next:
            return False
        run = self._core.table.follow(request.workflow_id, request.ordinal)
        if run is None or run.closed_status is not Status.TERMINATED:
            return False
        return unreadable_in([run.closed()]) is None

    def _is_page_of_ended_run(self, request: requests.Request[Any]) -> bool:
        """An ended run never changes, and its owner would fetch the whole journal for each page."""
        if not isinstance(request, requests.JournalPageRequest) or request.ordinal is None:
            return False
        row = self._core.table.index.row(request.workflow_id, request.ordinal)
        return row is not None and row.status != 0

    async def _check_start(self, request: requests.CheckStartRequest) -> requests.CheckedStart:
        """Say whether a worker has a workflow, or have that worker check a start (SV-18)."""
        reign = self._reign()
        code = (
            request.workflow,
            request.version or reign.preferred_version(request.workflow, may_refuse=True),
        )
        if not reign.has_code(code):
            raise no_worker_has(code)
        if request.input is None:
            return requests.CheckedStart(code[1])
        if has_marker(self._core):
            raise KeyMissing(KEY_NEEDED)
        end = await self._ask(reign, None, _encode(request), code)
        if isinstance(end, Retry):
            raise Overloaded(end.text) if end.fleet else NotPrimary(end.text)
        return request.result_of(value_of(reply_of(end.reply)))

    async def _code_types(self, request: requests.CodeTypesRequest) -> CodeTypes:
        """Collect the types of each workflow from a worker that has its preferred version."""
        reign, found = self._reign(), CodeTypes()
        home_of, workers = reign.fleets.home_of, reign.leases.eligible()
        names = {name for one in workers for name, _ in one.code if home_of(name) is one.fleet}
        for name in sorted(names - {SCHEDULE_WORKFLOW}):
            code, known = (name, reign.preferred_version(name)), found.workflows.get(name)
            if known is None or known.version != code[1]:
                end = await self._ask(reign, None, _encode(requests.CodeTypesRequest(*code)), code)
                if isinstance(end, Retry):
                    raise NotPrimary(end.text)
                answer = request.result_of(value_of(reply_of(end.reply)))
                settled = {one: types for one, types in found.workflows.items() if one < name}
                found = merged(found, answer)
                found.workflows.update(settled)
        return found

    async def _relay(self, request: requests.RelayRequest) -> bytes:
        """Have a worker answer an encrypted request of the command line."""
        if not request.is_retry:
            end = await self._ask(self._reign(), None, request.message, None)
            if isinstance(end, Answer):
                return end.reply
            if not end.may_have_begun:
                raise KeyMissing(f"a worker has declined the encrypted request: {end.text}")
        text = "the worker or the primary was lost before it answered; check the run, and try again"
        raise OutcomeUnknown(text, request.identity)

    async def _ask(
        self,
        reign: Reign,
        workflow_id: str | None,
        request: bytes,
        code: tuple[str, str] | None,
        source_id: str | None = None,
    ) -> Answer | Retry:
        future: asyncio.Future[Answer | Retry] = asyncio.get_running_loop().create_future()
        call = PendingCall(
            lambda end: self._local.answer(future, end),
            0,
            workflow_id,
            request,
            code,
            len(request),
            source_id,
        )
        if workflow_id is not None:
            reign.router.route(call)
        elif code is not None:
            reign.router.send_to_code(call)
        else:
            workers = [one for one in reign.leases.eligible() if not one.is_leaving]
            if not workers:
                raise KeyMissing(f"only a worker has the encryption key, and {NO_WORKER}")
            reign.router.relay(call, max(workers, key=lambda one: one.heard_ns))
        try:
            return await self._local.wait_for(future)
        finally:
            reign.router.forget(call)

    async def _in_reign(self, handler: Handler, request: requests.Request[Any]) -> Any:
        """Execute a request that writes a hidden record, which needs the log of a reign."""
        await self._local.admit()
        self._reign()
        return await handler(request)

    async def _stored_calls(self, request: requests.Request[Any]) -> StoredCalls:
        """Return the stored calls once this primary has read those of its predecessor."""
        reign = self._reign()
        await reign.stored.loaded.wait()
        await self._local.admit()
        if self._reign() is not reign:
            raise NotPrimary("this server has lost its role during the call")
        return reign.stored

    async def _store_call(self, request: requests.StoreCallRequest) -> None:
        stored = await self._stored_calls(request)
        stored.check(request)
        await self._local.committed(self._local.guarded(stored.store, request))

    async def _list_stored_calls(
        self, request: requests.ListStoredCallsRequest
    ) -> list[StoredCallInfo]:
        found = (await self._stored_calls(request)).describe(request)
        await self._local.confirmed()
        return found

    async def _change_stored_call(self, request: requests.ChangeStoredCallRequest) -> bool:
        exists = self._local.guarded((await self._stored_calls(request)).change, request)
        await self._local.committed(self._core.log.appended)
        await self._local.confirmed()
        if exists:
            done = "retried" if request.retries else "discarded"
            kind = "refused" if request.is_refused else "waiting"
            log_action(f"{done} {kind} call {request.number}", request.by, request.reason)
        return exists

    async def _list_fleets(self, request: requests.ListFleetsRequest) -> list[FleetInfo]:
        reign = self._reign()
        if reign.fleets.is_divided:
            await reign.backlog.count()
        found = reign.backlog.report()
        await self._local.committed(self._core.log.appended)
        await self._local.confirmed()
        return found

    async def _change_fleet(self, request: requests.ChangeFleetRequest) -> bool:
        async with self._fleet_lock:
            await self._local.admit()
            change, name = FleetChange(self._reign), request.fleet
            if request.workflow is not None:
                has_changed = await change.move(request.workflow, change.fleet_named(name))
                done = f"moved the workflow {request.workflow!r} to fleet {name!r}"
            else:
                is_gone = request.is_retry and self._reign().fleets.named(name) is None
                has_changed = not is_gone and await change.retire(change.fleet_named(name))
                done = f"retired fleet {name!r}"
            await self._local.committed(self._core.log.appended)
        await self._local.confirmed()
        if has_changed:
            log_action(done, request.by, request.reason)
        return has_changed

    async def _end_restore_pause(self, request: requests.EndRestorePauseRequest) -> bool:
        await self._local.admit()
        log, core = self._reign().log, self._core
        last_ordinal = log.last_ordinal(PAUSE_ID)
        if means_paused(last_ordinal):
            self._local.guarded(
                log.append_own, PAUSE_ID, resume_groups(last_ordinal, core.log.now_us())
            )
        core.gate.when(core.log.appended, end_pause, core)
        await self._local.committed(core.log.appended)
        await self._local.confirmed()
        return means_paused(last_ordinal)


def _lease_for(reign: Reign, workflow_id: str) -> int:
    """Return the lease of an ID. If it has no run, that is one of any fleet with workers."""
    return reign.router.lease_for(PendingCall(lambda end: None, 0, workflow_id, b""))


def _with_version(reign: Reign, request: requests.Request[Any]) -> requests.Request[Any]:
    """Give a start without a version the one that the newest worker with its workflow prefers."""
    if not isinstance(request, requests.StartRequest) or request.version:
        return request
    return replace(request, version=reign.preferred_version(request.workflow, may_refuse=True))
