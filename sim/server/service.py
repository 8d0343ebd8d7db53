"""The ledger of server mode, which checks the lease of each worker that calls the service."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from sim.checkers.ledger import Ledger
from sim.cluster.service import GroupLedger
from sim.server.permit_checker import SharedPermitChecker

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sim.server.lease_checker import LeaseChecker


class ServerLedger(GroupLedger):
    """A worker that has lost a shard starts no step for it, so no caller is excused as deposed."""

    leases: LeaseChecker

    def __init__(self) -> None:
        super().__init__()
        self.permits = SharedPermitChecker(self)
        self.is_calm = False
        """Set if there are no faults, so that no attempt may be called twice."""
        self._attempts: set[tuple[str, int]] = set()
        self._calls: set[tuple[str, int, int]] = set()
        """The operation, the attempt and the lease number of each call."""

    def on_failing(self, operation: str, attempt: int) -> None:
        """Allow its repetition: an error that is raised during a close is not recorded."""
        self._attempts.discard((operation, attempt))

    def on_input(
        self,
        key: str,
        attempt: int,
        given: Mapping[str, Any],
        *,
        is_deposed: bool = False,
        operation: str = "",
    ) -> None:
        """Check the call of a step with side effects."""
        assert self.caller is not None, "a worker is calling"
        operation = operation or key
        lease = self.leases.lease_of(self.caller.world.slot, operation.rpartition("/")[0], key)
        if (operation, attempt, lease) in self._calls:
            self.blame(f"step {key} was called twice as attempt {attempt} under lease {lease}")
        if self.is_calm and (operation, attempt) in self._attempts:
            self.blame(f"step {key} was repeated as attempt {attempt} without a fault (FL-5)")
        self._attempts.add((operation, attempt))
        self._calls.add((operation, attempt, lease))
        Ledger.on_input(self, key, attempt, given, operation=operation)
