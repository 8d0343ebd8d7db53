"""Send the items that one function writes on a step worker, one request at a time (SW-5)."""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING

import msgspec
from msgspec import Raw

from fusee.api.step_documents import StepItem, StepWrite
from fusee.base.errors import EncodeError
from fusee.executor.item_buffer import ItemBuffer

if TYPE_CHECKING:
    from collections.abc import Callable


class ItemSender:
    """The items of one call. Its first item starts a thread, which calls `send` with each write.

    `send` returns whether the write is recorded, and raises `EncodeError` if its body is refused.
    """

    def __init__(self, send: Callable[[bytes], bool]) -> None:
        self._send = send
        self._changed = threading.Condition()
        self._thread: threading.Thread | None = None
        self.buffer = ItemBuffer(self._on_first)
        self.written = 0
        """How many items are recorded."""
        self.is_refused = False
        """Whether the run has not taken some items, so that the function's result must not count.
        """
        self.error: EncodeError | None = None
        """Why some items could not be sent. It fails the step."""

    def close(self) -> bool:
        """Refuse further items, wait until all are decided, and return whether there were any."""
        self.buffer.close()
        if not (self.buffer.size_bytes or self._thread):
            return False
        self._on_first().join()
        return True

    def _on_first(self) -> threading.Thread:
        with self._changed:
            self._changed.notify()
            if self._thread is None:
                self._thread = threading.Thread(target=self._run, name="fusee-work", daemon=True)
                self._thread.start()
            return self._thread

    def _run(self) -> None:
        buffer = self.buffer
        while True:
            with self._changed:
                self._changed.wait_for(lambda: buffer.size_bytes or buffer.is_closed)
            batch, size_bytes = buffer.take()
            if not batch:
                return
            items = [StepItem(name, Raw(payload or b"null")) for name, payload in batch]
            try:
                self.is_refused = not self._send(
                    msgspec.json.encode(StepWrite(self.written, items))
                )
            except EncodeError as error:
                self.error = error
            if self.is_refused or self.error is not None:
                buffer.discard()
                return
            self.written += len(batch)
            buffer.release(size_bytes)
