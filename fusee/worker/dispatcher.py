"""Execute requests for a worker's own shards, and wait for the look-ups that they need."""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Collection
from functools import partial
from typing import Any

from msgspec.structs import replace

from fusee.api.requests import (
    CheckedStart,
    CheckStartRequest,
    CodeTypesRequest,
    DeleteRequest,
    MessagesRequest,
    Request,
)
from fusee.base.checksum import shard_of
from fusee.base.errors import EngineError, NotPrimary
from fusee.base.language import is_host
from fusee.base.limits import SHARD_COUNT
from fusee.client.local import NOT_OWNED, Handler, LocalDispatcher
from fusee.client.start_check import bind_foreign, check_own_arguments
from fusee.engine.outbox.dispatch import when_sent
from fusee.engine.outbox.messages import AnyMessage, Receipt, StartChild
from fusee.engine.outbox.receiver import receive_all
from fusee.engine.runs.run_index import IndexMiss
from fusee.worker.foreign_values import plain_message, plain_receipt
lazy from fusee.api.code_types import CodeTypes
lazy from fusee.client.code_types import code_types
lazy from fusee.sdk.registry import Registry
lazy from fusee.worker.commit_log import RemoteCommitLog


class WorkerHandlers:
    """The handlers by which a worker's `LocalDispatcher` differs from an engine's.

    A request that meets an `IndexMiss` is executed again from its beginning, like one that is
    retried after a failover, so it must carry its idempotency key. One whose shard is given up
    raises `NotPrimary`.
    """

    def __init__(self, local: LocalDispatcher, registry: Registry, log: RemoteCommitLog) -> None:
        self._log = log
        self._local = local
        self._core = local.core
        self._registry = registry
        self._scopes: defaultdict[int, dict[asyncio.Timeout, None]] = defaultdict(dict)
        """By shard, a timeout without a deadline around each request, by which it can be ended."""

    def register(self) -> None:
        """Have the dispatcher use these handlers."""
        local = self._local
        local.register(MessagesRequest, self._receive)
        local.wrap(self._delete, DeleteRequest)
        local.wrap(self._execute_as_owner)
        local.register(CheckStartRequest, self._check_start)  # It needs code, and no shard.
        local.register(CodeTypesRequest, self._code_types)

    async def _execute_as_owner(self, handler: Handler, request: Request[Any]) -> Any:
        workflow_id = request.routing_id
        if workflow_id is None:
            raise EngineError(f"only the server executes a {type(request).__name__}")
        scope, scopes = asyncio.timeout(None), self._scopes[shard_of(workflow_id, SHARD_COUNT)]
        try:
            async with scope:
                scopes[scope] = None
                while self._core.owns(workflow_id):
                    try:
                        return await handler(request)
                    except IndexMiss as raised:
                        miss = raised.with_traceback(None)
                    await self._local.wait_for_index(miss)
        except TimeoutError:
            if not scope.expired():
                raise
        finally:
            scopes.pop(scope, None)
        raise NotPrimary(NOT_OWNED)

    async def with_runs[T](self, work: Callable[[], T]) -> T:
        """Call `work`, and call it again each time that a look-up that it missed is answered."""
        while True:
            try:
                return work()
            except IndexMiss as raised:
                miss = raised.with_traceback(None)
            await self._local.wait_for_index(miss)

    async def _receive(self, request: MessagesRequest) -> list[Receipt]:
        """Apply the messages of another run. Their receipts leave once that is committed."""
        await self._local.admit()
        log = self._log
        log.advance_time(request.at_us)
        log.now_us()
        before, is_foreign = log.appended, request.is_hosted not in (None, is_host())
        messages = list(map(plain_message, request.messages)) if is_foreign else request.messages
        receipts = await self._local.call_or_refuse(
            receive_all, self._core, request.workflow_id, self._bound(messages), request.is_repeat
        )
        ticket = log.appended
        await self._local.committed(ticket)
        if ticket == before:  # No append has shown that this worker still has the lease (SV-13).
            await self._local.confirmed()
        return list(map(plain_receipt, receipts)) if is_foreign else receipts

    def _bound(self, messages: list[AnyMessage]) -> list[AnyMessage]:
        """Return a child's start with the names of this code's parameters. It comes alone."""
        if not isinstance(start := messages[0], StartChild):
            return messages
        call = start.call
        data = bind_foreign(self._registry, call.workflow, call.version, call.input)
        return messages if data is call.input else [replace(start, call=replace(call, input=data))]

    async def _delete(self, delete: Handler, request: DeleteRequest) -> Any:
        """Delete a run once the messages of its end have been delivered (OB-4)."""
        run = self._core.table.find(request.workflow_id, request.ordinal)
        if run is not None and run.closed_status is not None:
            request = replace(request, ordinal=run.ordinal)
            await self._local.wait(partial(when_sent, self._core, run))
        return await delete(request)

    async def _code_types(self, request: CodeTypesRequest) -> CodeTypes:
        return code_types(self._registry)

    async def _check_start(self, request: CheckStartRequest) -> CheckedStart:
        return check_own_arguments(self._local.core, self._registry, request)

    def end_calls(self, shards: Collection[int]) -> None:
        """Make the waiting requests of these shards raise `NotPrimary`."""
        for shard in shards:
            for scope in self._scopes.pop(shard, ()):
                scope.reschedule(self._local.loop.time())
