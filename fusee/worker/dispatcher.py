"""Execute requests for a worker's own shards, and wait for the look-ups that they need."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from msgspec.structs import replace

from fusee.api.requests import MessagesRequest
from fusee.base.checksum import shard_of
from fusee.base.errors import EngineError, NotPrimary
from fusee.base.limits import SHARD_COUNT
from fusee.client.local import LocalDispatcher
from fusee.engine.outbox.dispatch import when_sent
from fusee.engine.outbox.receiver import receive_all
from fusee.engine.outbox.reopening import when_notified
from fusee.engine.run_index import IndexMiss
from fusee.runtime.lifecycle import LOGGER

if TYPE_CHECKING:
    from collections.abc import Callable, Collection

    from fusee.api.requests import DeleteRequest, Request
    from fusee.engine.commands.delete import Deleted
    from fusee.engine.outbox.messages import Receipt
    from fusee.engine.reset_types import ResetResult
    from fusee.runtime.parts import EngineParts
    from fusee.worker.link import ServerLink

T = TypeVar("T")

NOT_OWNED = "the shard of this ID has moved to another worker"


class WorkerDispatcher(LocalDispatcher):
    """The `LocalDispatcher` of a worker. Its requests must carry their idempotency keys.

    A request that meets an `IndexMiss` is executed again from its beginning, like one that is
    retried after a failover. One whose shard is given up raises `NotPrimary`.
    """

    def __init__(
        self, parts: EngineParts, link: ServerLink, check_usable: Callable[[], None]
    ) -> None:
        environment = parts.environment
        super().__init__(
            parts.core,
            parts.loop,
            check_usable,
            LOGGER.warning,
            parts.node.stop,
            environment.entropy,
            link.confirm,
            python=environment.python,
        )
        own, remote = parts.registry.versions, parts.remote_versions.versions
        self.versions_of = lambda workflow: [*own(workflow), *remote(workflow)]
        self._scopes: defaultdict[int, dict[asyncio.Timeout, None]] = defaultdict(dict)
        """By shard, a timeout without a deadline around each request, by which it can be ended."""
        self._handlers[MessagesRequest] = self._receive

    async def call(self, request: Request[T]) -> T:
        """Execute a request on this engine; see `Caller.call`."""
        workflow_id = request.routing_id
        if workflow_id is None:
            raise EngineError(f"only the server executes a {type(request).__name__}")
        scope, scopes = asyncio.timeout(None), self._scopes[shard_of(workflow_id, SHARD_COUNT)]
        try:
            async with scope:
                scopes[scope] = None
                while self.core.owns(workflow_id):
                    try:
                        return await super().call(request)
                    except IndexMiss as raised:
                        miss = raised.with_traceback(None)
                    await self.wait_for_index(miss)
        except TimeoutError:
            if not scope.expired():
                raise
        finally:
            scopes.pop(scope, None)
        raise NotPrimary(NOT_OWNED)

    async def wait_for_index(self, miss: IndexMiss) -> None:
        """Wait for the answer to a look-up. Raises `NotPrimary` for another worker's ID."""
        self._check_usable()
        if not self.core.owns(miss.workflow_id):
            raise NotPrimary(NOT_OWNED)
        await self._wait(lambda take: miss.when_known(partial(take, None)))

    async def with_runs(self, work: Callable[[], T]) -> T:
        """Call `work`, and call it again each time that a look-up that it missed is answered."""
        while True:
            try:
                return work()
            except IndexMiss as raised:
                miss = raised.with_traceback(None)
            await self.wait_for_index(miss)

    async def _receive(self, request: MessagesRequest) -> list[Receipt]:
        """Apply the messages of another run. Their receipts leave once that is committed."""
        await self._admit()
        log = self.core.log
        log.now_us()
        before = log.appended
        receipts = await self._call_or_refuse(
            receive_all, self.core, request.workflow_id, request.messages, request.is_repeat
        )
        ticket = log.appended
        await self.committed(ticket)
        if ticket == before:  # No append has shown that this worker still has the lease (SV-13).
            await self._confirmed()
        return receipts

    async def _delete(self, request: DeleteRequest) -> Deleted:
        """Delete a run once the messages of its end have been delivered (OB-4)."""
        run = self.core.table.find(request.workflow_id, request.ordinal)
        if run is not None and run.closed_status is not None:
            request = replace(request, ordinal=run.ordinal)
            await self._wait(partial(when_sent, self.core, run))
        return await super()._delete(request)

    async def _with_state(self, workflow_id: str, result: ResetResult) -> ResetResult:
        """Answer the retry or reset of a child once its parent has linked it again (CH-7)."""
        await self._wait(partial(when_notified, self.core, workflow_id))
        return await super()._with_state(workflow_id, result)

    def end_calls(self, shards: Collection[int]) -> None:
        """Make the waiting requests of these shards raise `NotPrimary`."""
        for shard in shards:
            for scope in self._scopes.pop(shard, ()):
                scope.reschedule(self._loop.time())
