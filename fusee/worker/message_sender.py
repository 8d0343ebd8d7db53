"""Make the calls that take a worker's messages to the owners of their receivers (SV-10).

A message for one of the worker's own shards takes the same path, so a run behaves in the same way
wherever its shard is, and no turn ever waits for a look-up.
"""

import asyncio
from collections.abc import Awaitable, Callable, Container
from functools import partial
from typing import Any

from fusee.api.requests import MessagesRequest
from fusee.base.errors import EngineStopped, FuseeError, NotPrimary
from fusee.base.language import is_host
from fusee.base.limits import MESSAGE_BYTES_IN_FLIGHT_MAX
from fusee.base.logging import logger
from fusee.engine.outbox.messages import AnyMessage, Receipt, size_of
from fusee.engine.outbox.remote import Channel, RemoteOutbox
from fusee.worker.router import FleetUnavailable
lazy from fusee.engine.scheduler import RunScheduler

LOGGER = logger("fusee")
RETRY_S = 0.5
"""The pause before a failed call is made again. The router has already retried a lost one."""


class MessageSender:
    """Drives the `RemoteOutbox` of a core. Use it on the core's loop.

    Args:
        scheduler: The worker's scheduler. Its runs send all their messages through this object.
        loop: The core's event loop.
        call: Executes a request on the owner of its ID.
        with_runs: Calls a function, and calls it again after fetching a run that it has missed.
        on_bug: Stops the engine.
    """

    def __init__(
        self,
        scheduler: RunScheduler,
        loop: asyncio.AbstractEventLoop,
        call: Callable[[MessagesRequest], Awaitable[list[Receipt]]],
        with_runs: Callable[[Callable[[], Any]], Awaitable[Any]],
        on_bug: Callable[[BaseException], None],
    ) -> None:
        self._core = core = scheduler.core
        self._loop = loop
        self._call = call
        self._with_runs = with_runs
        self._on_bug = on_bug
        self._tasks: dict[Channel, asyncio.Task[None]] = {}
        self._bytes_in_flight = 0
        self._has_room = asyncio.Event()
        self._outbox = RemoteOutbox(core, self._activate, lambda: scheduler.takeover is not None)

    def drop(self, shards: Container[int]) -> None:
        """Stop sending for shards that this worker gives up. Their next owner sends the rest."""
        for channel in [one for one in self._tasks if one.sender_shard in shards]:
            self._tasks.pop(channel).cancel()
        self._outbox.drop(shards)

    def _activate(self, channel: Channel) -> None:
        self._tasks[channel] = self._loop.create_task(self._serve(channel), name="fusee-message")

    async def _serve(self, channel: Channel) -> None:
        receipts: list[Receipt] | None = None
        fleet = ""
        try:
            try:
                receipts = await self._send(channel)
            except FleetUnavailable as unavailable:
                # The first time, the channel gives up its place in its shard at once (FL-7).
                if (fleet := unavailable.fleet) == channel.lane:
                    await asyncio.sleep(RETRY_S)
            except FuseeError as error:
                self._warn(channel, error)
                await asyncio.sleep(RETRY_S)
            del self._tasks[channel]
            self._core.log.now_us()
            channel.unavailable_fleet = fleet
            self._outbox.finish(channel, receipts)
        except Exception as error:
            self._on_bug(error)

    async def _send(self, channel: Channel) -> list[Receipt]:
        while self._bytes_in_flight >= MESSAGE_BYTES_IN_FLIGHT_MAX:
            self._has_room.clear()
            await self._has_room.wait()
        core = self._core
        core.log.now_us()
        messages: list[AnyMessage] = await self._with_runs(partial(self._outbox.prepare, channel))
        if not messages:
            return []
        is_hosted = None if core.fleets is None else is_host()
        request = MessagesRequest(
            channel.receiver, messages, channel.is_repeat, core.log.recent_us, is_hosted
        )
        size_bytes = sum(map(size_of, messages))
        self._bytes_in_flight += size_bytes
        try:
            # This covers the messages' causes, and the receipts of the channel's earlier messages.
            committed = asyncio.Event()
            core.gate.when(core.log.appended, asyncio.Event.set, committed)
            await committed.wait()
            return await self._call(request)
        finally:
            self._bytes_in_flight -= size_bytes
            self._has_room.set()

    def _warn(self, channel: Channel, error: FuseeError) -> None:
        if not isinstance(error, NotPrimary | EngineStopped):
            LOGGER.diagnose(
                "undelivered-message",
                "a message from %r to %r has not been delivered yet, and will be sent again: %s",
                channel.sender,
                channel.receiver,
                type(error).__name__ if self._core.encryption.encrypts else error,
            )
