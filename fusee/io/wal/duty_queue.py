"""A log whose duties wait for each other: the writes of one, then those of the next.

_add(steps) ── queue ── one write at a time ── Submitter ── on_done
"""

from __future__ import annotations

from collections import deque
from enum import Enum, auto
from typing import TYPE_CHECKING

from fusee.io.wal.log_base import WriteAheadLog
from fusee.log.replica_writer import ReplicaWriter

if TYPE_CHECKING:
    from collections.abc import Callable, Generator

    from fusee.log.device import Device, Submitter
    from fusee.log.superblock import SuperblockVersion

    Done = Callable[[BaseException | None], None]
    Steps = Generator[tuple[str, int, memoryview] | None, None, None]
    """Yields writes, each of which must be durable before the next. None waits for a segment."""


class _Step(Enum):
    END = auto()
    """The duty has no more writes."""


class QueuedLog(WriteAheadLog[ReplicaWriter]):
    """Runs duties in order, one write at a time. After an error, none completes (S-8)."""

    def __init__(
        self, device: Device, submitter: Submitter, writer: ReplicaWriter, stored: SuperblockVersion
    ) -> None:
        super().__init__(device, submitter, writer, stored)
        self._waiting: deque[tuple[Steps, Done]] = deque()
        """The duty in progress, followed by the queued ones."""
        self._is_writing = False
        self._is_turning = False

    @property
    def busy(self) -> bool:
        """Whether a duty is in progress."""
        return self._is_writing or bool(self._waiting)

    def _add(self, steps: Steps, on_done: Done) -> None:
        self._check_running()
        self._waiting.append((steps, on_done))
        self._turn()

    def _turn(self) -> None:
        """Run queued duties until a write is in flight or the next segment is needed."""
        if self._is_turning or self._is_writing:
            return
        self._is_turning = True
        try:
            while self._waiting and self.failed is None and not self._is_writing:
                steps, on_done = self._waiting[0]
                try:
                    write = next(steps, _Step.END)
                except Exception as error:
                    self.fail(error)
                    break
                if write is None:
                    break
                if write is _Step.END:
                    self._waiting.popleft()
                    on_done(None)
                else:
                    self._is_writing = True
                    self._submitter.submit(*write, self._written)
        finally:
            # This also runs after an interrupt, which the submitter reports and then raises.
            self._is_turning = False
            if self.failed is not None:
                self._give_up(self.failed)

    def _written(self, error: BaseException | None) -> None:
        self._is_writing = False
        if error is not None:
            self.fail(error)
        self._turn()

    def _give_up(self, cause: BaseException) -> None:
        """Fail all queued duties. Their writes may or may not be durable."""
        waiting, self._waiting = self._waiting, deque()
        for _, on_done in waiting:
            on_done(cause)


def nobody_waits(_: BaseException | None) -> None:
    """Ignore the result of an internal write. If it failed, the log has already stopped."""
