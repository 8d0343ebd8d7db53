"""Deliver the step outcomes of a deposed primary to whichever replica leads next (LD-6, LD-8)."""

from __future__ import annotations

import asyncio
from collections import deque
from typing import TYPE_CHECKING

from fusee.base.errors import EngineStopped, FuseeError, Overloaded
from fusee.base.format_levels import FormatLevel, level_needed
from fusee.base.limits import FORWARDED_BYTES_MAX, FORWARDED_OUTCOMES_MAX, PAYLOAD_BYTES_MAX
from fusee.base.logging import logger
from fusee.engine.outcome_transfer import accept, forward_late_results

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterable

    from fusee.engine.core import Core
    from fusee.engine.roles import Roles
    from fusee.executor.attempt import Attempt
    from fusee.wire.calls import StepOutcome

LOGGER = logger("fusee")
OVERLOADED_PAUSE_S = 1.0
ENVELOPE_BYTES = 1024
"""An upper bound on the size of an outcome without its payload, in memory and in a message."""


class OutcomeForwarder:
    """A bounded queue of outcomes, and the task that sends them. Use it on the application's loop.

    An outcome stays in the queue until a primary has answered for it. Losing one is always safe:
    its function then runs again, as it does after a crash.
    """

    def __init__(
        self,
        core: Core,
        roles: Roles,
        send: Callable[[list[StepOutcome]], Awaitable[None]],
        loop: asyncio.AbstractEventLoop,
    ) -> None:
        self._core = core
        self._roles = roles
        self._send = send
        self._loop = loop
        self._queue: deque[StepOutcome] = deque()
        self._queued_bytes = 0
        self._sender: asyncio.Task[None] | None = None
        self._has_warned = False

    @property
    def queued(self) -> int:
        """How many outcomes no primary has acknowledged yet."""
        return len(self._queue)

    def deposed(self, ended: Iterable[StepOutcome], running: Iterable[Attempt]) -> None:
        """Take over the work of a reign that has just ended, before anything else is folded.

        `running` are the attempts whose outcomes were wanted and whose functions have not ended.
        """
        self._has_warned = False
        forward_late_results((attempt.task for attempt in running), self._ended_late)
        for outcome in ended:
            self._enqueue(outcome)
        self.deliver()

    def _ended_late(self, outcome: StepOutcome) -> None:
        self._enqueue(outcome)
        self.deliver()

    def deliver(self) -> None:
        """Record the queued outcomes if this engine leads; otherwise start sending them.

        A new primary calls this before its first turn, so it never runs again what it has
        finished in an earlier reign.
        """
        if not self._queue or self._core.closing:
            return
        if self._roles.takes_calls:
            outcomes, self._queue, self._queued_bytes = self._queue, deque(), 0
            accept(self._core, outcomes)
        elif self._core.log.format_level < FormatLevel.FORWARDED_OUTCOMES:
            feature = "sending the outcomes of finished steps to the next primary"
            self._warn_once(level_needed(feature, FormatLevel.FORWARDED_OUTCOMES))
        elif self._sender is None or self._sender.done():
            self._sender = self._loop.create_task(self._send_queued())

    def stop(self) -> None:
        """Drop the queue and end the sender: the engine has stopped."""
        self._clear()
        if self._sender is not None:
            self._sender.cancel()

    async def _send_queued(self) -> None:
        while self._queue:
            batch = self._next_batch()
            try:
                await self._send(batch)
            except Overloaded:
                await asyncio.sleep(OVERLOADED_PAUSE_S)
            except EngineStopped:
                self._clear()
            except FuseeError as error:  # The primary refuses, or this replica was replaced.
                self._warn_once(f"their outcomes did not reach the primary: {error}")
                self._clear()
            else:
                for outcome in batch:
                    if self._queue and self._queue[0] is outcome:  # Else it has left meanwhile.
                        self._dequeue()

    def _next_batch(self) -> list[StepOutcome]:
        """Return the oldest outcomes that fit into one message; at least one."""
        batch: list[StepOutcome] = []
        size_bytes = 0
        for outcome in self._queue:
            size_bytes += _size_bytes(outcome)
            if batch and size_bytes > PAYLOAD_BYTES_MAX:
                break
            batch.append(outcome)
        return batch

    def _enqueue(self, outcome: StepOutcome) -> None:
        self._queue.append(outcome)
        self._queued_bytes += _size_bytes(outcome)
        while len(self._queue) > FORWARDED_OUTCOMES_MAX or self._queued_bytes > FORWARDED_BYTES_MAX:
            self._dequeue()
            self._warn_once("too many outcomes wait for the next primary; the oldest are dropped")

    def _dequeue(self) -> None:
        self._queued_bytes -= _size_bytes(self._queue.popleft())

    def _clear(self) -> None:
        self._queue.clear()
        self._queued_bytes = 0

    def _warn_once(self, reason: str) -> None:
        if not self._has_warned:
            self._has_warned = True
            LOGGER.warning("steps that this replica has finished may run again: %s", reason)


def _size_bytes(outcome: StepOutcome) -> int:
    return len(outcome.payload) + ENVELOPE_BYTES
