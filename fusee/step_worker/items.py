"""Send the items that one function writes on a step worker, one request at a time (SW-5)."""

import threading
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any, cast
lazy import asyncio

import msgspec
from msgspec import Raw

from fusee.api.step_documents import StepItem, StepWrite
from fusee.base.errors import EncodeError
from fusee.base.limits import WEB_NESTING_MAX
from fusee.executor.item_buffer import ItemBuffer
lazy from fusee.io.host.wakeup import Wake

NESTING_MAX = WEB_NESTING_MAX - 3
"""A value lies three levels deep in the body of a write."""


def check_nesting(name: str, payload: bytes) -> None:
    """Raise `EncodeError` for an item that would make the HTTP API refuse its whole batch."""
    if payload.count(b"[") + payload.count(b"{") <= NESTING_MAX:
        return
    if _is_deeper(msgspec.json.decode(payload), NESTING_MAX):
        raise EncodeError(
            f"an item of stream '{name}' is nested more than {NESTING_MAX} levels deep, which a"
            " step worker cannot send; flatten it"
        )


def _is_deeper(value: object, levels: int) -> bool:
    if isinstance(value, dict):
        value = list(cast("dict[str, Any]", value).values())
    return isinstance(value, list) and any(
        not levels or _is_deeper(child, levels - 1) for child in cast("list[object]", value)
    )


class ItemSender:
    """The items of one call. It awaits `send` with each write, in a task on the loop of `wake`.

    `send` returns whether the write is recorded, and raises `EncodeError` if its body is refused.
    `on_details` gets the details of a heartbeat once the items before them are recorded (SW-8).
    """

    def __init__(
        self,
        send: Callable[[bytes], Awaitable[bool]],
        on_details: Callable[[bytes], None],
        spawn: Callable[[Coroutine[Any, Any, None]], asyncio.Task[None]],
        wake: Wake,
    ) -> None:
        self._send = send
        self._spawn = spawn
        self._wake = wake
        self._task: asyncio.Task[None] | None = None
        self._on_details = on_details
        self._added = 0
        self._held: list[tuple[int, bytes]] = []
        """The oldest and the newest details that wait, each with the number of items before it.

        With only the newest, a function that stays ahead of the log would never report progress.
        """
        self._lock = threading.RLock()
        self.buffer = ItemBuffer(self._on_first)
        self.written = 0
        """How many items are recorded."""
        self.is_refused = False
        """Whether the run has not taken some items, so that the function's result must not count.
        """
        self.error: EncodeError | None = None
        """Why some items could not be sent. It fails the step."""

    def add(self, name: str, payload: bytes) -> bool:
        """Add an item. Return False, and add nothing, if the buffer is closed."""
        with self._lock:
            self._added += 1  # A refused item counts too, so that no details pass it.
            return self.buffer.add(name, payload)

    def add_details(self, details: bytes) -> None:
        """Pass details to `on_details` when all items so far are recorded. This never waits."""
        with self._lock:
            self._held[1:] = [(self._added, details)]
            self._release_details()

    def _release_details(self) -> None:
        ready = [details for count, details in self._held if count <= self.written]
        if ready:
            del self._held[: len(ready)]
            self._on_details(ready[-1])

    async def close(self) -> bool:
        """Refuse further items, wait until all are decided, and return whether there were any."""
        self.buffer.close()
        self._start()
        if self._task is None:
            return False
        await self._task
        return True

    def _on_first(self) -> None:
        self._wake(self._start)

    def _start(self) -> None:
        is_open = not self.is_refused and self.error is None
        if self.buffer.size_bytes and is_open and (not self._task or self._task.done()):
            self._task = self._spawn(self._run())

    async def _run(self) -> None:
        while True:
            batch, size_bytes = self.buffer.take()
            if not batch:
                return
            items = [StepItem(name, Raw(payload or b"null")) for name, payload in batch]
            write = msgspec.json.encode(StepWrite(self.written, items))
            is_recorded = False
            try:
                is_recorded = await self._send(write)
            except EncodeError as error:
                self.error = error
            finally:
                if not is_recorded:
                    self.is_refused = self.error is None
                    self.buffer.discard()  # A thread may be waiting for room.
            if not is_recorded:
                return
            with self._lock:
                self.written += len(batch)
                self._release_details()
            self.buffer.release(size_bytes)
