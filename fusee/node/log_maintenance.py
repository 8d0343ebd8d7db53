"""Periodic work on a replica's log: seal it when it is idle, and scrub it for damage."""

from collections.abc import Callable
from typing import Final

from fusee.base.clock import FOREVER_NS
from fusee.base.logging import logger
from fusee.vr.ready import Ready
lazy from fusee.log.superblock import BatchId
lazy from fusee.node.storage import GroupStorage
lazy from fusee.vr.replica import Replica

SEAL_NS: Final = 50_000_000
"""How long the log must be idle before it is sealed."""
LOGGER = logger("fusee.node")
SCRUB_INTERVAL_NS: Final = 1_000_000_000
"""The interval between reads. It covers the longest log, 4 GiB, within a day."""


class IdleSealer:
    """Seals an idle log, so that recovery can prove that its last batch was durable (S-7)."""

    def __init__(self, storage: GroupStorage, stop: Callable[[BaseException], None]) -> None:
        self._storage = storage
        self._stop = stop
        self.wrote_ns = 0
        """When the last write began."""

    @property
    def due_ns(self) -> int:
        """When to seal the log if nothing more is written."""
        return self.wrote_ns + SEAL_NS if self._storage.wants_seal else FOREVER_NS

    def tick(self, now_ns: int) -> None:
        """Seal the log if that is due. Call on every tick."""
        if now_ns >= self.due_ns:
            self.wrote_ns = now_ns
            self._storage.submit_seal(self._sealed)

    def _sealed(self, error: BaseException | None) -> None:
        if error is not None:
            self._stop(error)


class LogScrubber:
    """Rereads the log at 128 KiB per second, to find damage before the data is needed (H-5)."""

    def __init__(self, storage: GroupStorage, replica: Replica) -> None:
        self._storage = storage
        self._replica = replica
        self._next_op = 0
        self.due_ns = 0
        self._is_repairing = False

    def tick(self, now_ns: int) -> Ready:
        """Read the next part if that is due, and start repairing any damage."""
        if now_ns < self.due_ns:
            return Ready()
        self.due_ns = now_ns + SCRUB_INTERVAL_NS
        self._next_op, lost = self._storage.scrub_from(self._next_op)
        self._is_repairing = self._is_repairing and lost is not None
        return self._repair(lost, now_ns)

    def check_batch(self, op: int, now_ns: int) -> Ready:
        """Check for damage at a batch that the engine needs and the disk did not return."""
        if op <= self._replica.state.checkpoints.own.op:
            return Ready()  # A checkpoint covers the batch, so the engine gets a new store.
        return self._repair(self._storage.scrub_from(op)[1], now_ns)

    def _repair(self, lost: BatchId | None, now_ns: int) -> Ready:
        if lost is None:
            return Ready()
        if not self._is_repairing:
            self._is_repairing = True
            LOGGER.diagnose(
                "damaged-log",
                "batch %d of the log, and perhaps others, can no longer be read because the disk"
                " is damaged. They will be rewritten from memory or from another replica",
                lost.op,
            )
        return self._replica.on_lost(lost, now_ns)
