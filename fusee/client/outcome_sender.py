"""Keep the outcomes of steps whose runs this engine has lost, and send them to the new owners."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Hashable, Iterable, Iterator
from dataclasses import dataclass

from fusee.base.errors import EngineStopped, FuseeError, Overloaded
from fusee.base.limits import FORWARDED_BYTES_MAX, FORWARDED_OUTCOMES_MAX, PAYLOAD_BYTES_MAX
from fusee.client.pending_calls import RequestLost, TooManyRequests
lazy from fusee.wire.calls import StepOutcome

OVERLOADED_PAUSE_S = 1.0
ENVELOPE_BYTES = 1024
"""An upper bound on the size of an outcome without its payload, in memory and in a message."""


@dataclass(slots=True, eq=False)
class Unsent:
    """An outcome for which no owner of its run has answered yet."""

    outcome: StepOutcome
    shard: int = 0
    """Always 0 in a group without workers, where the primary owns all runs."""
    source: Hashable = None
    """Outcomes of one source, such as a run, are sent in order and can be looked up together."""
    on_removed: Callable[[], None] | None = None


def _pause_unless_stopped(error: Exception) -> float | None:
    return None if isinstance(error, EngineStopped) else OVERLOADED_PAUSE_S


class OutcomeSender:
    """Sends outcomes in batches. Each shard has a task, so one without an owner delays no other."""

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        send: Callable[[list[StepOutcome]], Awaitable[None]],
        on_refused: Callable[[FuseeError], None],
        pause_after: Callable[[Exception], float | None] = _pause_unless_stopped,
    ) -> None:
        """A refused batch is dropped. Another is repeated, unless `pause_after` returns None."""
        self._loop = loop
        self._send = send
        self._on_refused = on_refused
        self._pause_after = pause_after
        self._unsent: dict[int, dict[Hashable, dict[Unsent, None]]] = {}
        self._tasks: dict[int, asyncio.Task[None]] = {}
        self.shards = self._unsent.keys()
        """A live view of the shards that have outcomes here."""
        self.count = self._size_bytes = 0

    @property
    def is_overfull(self) -> bool:
        """Whether the outcomes exceed their bounds (LD-8). The caller chooses which to remove."""
        return self.count > FORWARDED_OUTCOMES_MAX or self._size_bytes > FORWARDED_BYTES_MAX

    def add(self, one: Unsent) -> None:
        """Keep an outcome. It is sent once its shard is started."""
        self._unsent.setdefault(one.shard, {}).setdefault(one.source, {})[one] = None
        self.count += 1
        self._size_bytes += _size_bytes(one)

    def unsent(self, shard: int = 0, source: Hashable = None) -> Iterator[Unsent]:
        """Iterate over the outcomes of one source, oldest first."""
        return iter(self._unsent.get(shard, {}).get(source, ()))

    def remove(self, batch: Iterable[Unsent]) -> list[StepOutcome]:
        """Remove and return those outcomes of a batch that are still here."""
        found = [one for one in batch if one in self._unsent.get(one.shard, {}).get(one.source, ())]
        for one in found:
            by_source = self._unsent[one.shard]
            del by_source[one.source][one]
            if not by_source[one.source]:
                del by_source[one.source]
            if not by_source:
                del self._unsent[one.shard]
            self.count -= 1
            self._size_bytes -= _size_bytes(one)
            if one.on_removed is not None:
                one.on_removed()
        return [one.outcome for one in found]

    def next_batch(self, shard: int) -> list[Unsent]:
        """Return outcomes that fit into one message; at least one, if the shard has any."""
        batch: list[Unsent] = []
        size_bytes = 0
        for of_source in self._unsent.get(shard, {}).values():
            for one in of_source:
                size_bytes += _size_bytes(one)
                if batch and size_bytes > PAYLOAD_BYTES_MAX:
                    return batch
                batch.append(one)
        return batch

    def start(self, shard: int = 0) -> None:
        """Begin to send the outcomes of a shard, unless it has none or they are being sent."""
        if shard in self._unsent and (shard not in self._tasks or self._tasks[shard].done()):
            self._tasks[shard] = self._loop.create_task(self._send_all(shard), name="fusee-call")

    def restart(self, shard: int) -> None:
        """Stop waiting for the answer to a shard's batch, and send what is left."""
        if (task := self._tasks.pop(shard, None)) is not None:
            task.cancel()
        self.start(shard)

    def stop(self) -> None:
        """Give up all outcomes without calling `on_removed`, because the engine has stopped."""
        self._unsent.clear()
        self.count = self._size_bytes = 0
        for task in self._tasks.values():
            task.cancel()

    async def _send_all(self, shard: int) -> None:
        while batch := self.next_batch(shard):
            try:
                await self._send([one.outcome for one in batch])
            except (RequestLost, TooManyRequests, Overloaded, EngineStopped) as error:
                if (pause_s := self._pause_after(error)) is None:
                    break
                await asyncio.sleep(pause_s)
                continue
            except FuseeError as error:
                self._on_refused(error)
            self.remove(batch)
        self._tasks.pop(shard, None)


def _size_bytes(one: Unsent) -> int:
    return len(one.outcome.payload) + ENVELOPE_BYTES
