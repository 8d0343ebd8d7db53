"""Remember the workers that have stopped answering, and time the shards that have no owner.

Neither shows in a snapshot of the leases. A hung worker has no session, and the others soon hold
its shards. A shard that moves has no owner for a moment, which only matters if it lasts. A
worker that was refused for its keys or its certificate never appears in the leases at all.
"""

from typing import NamedTuple

from fusee.base.worker_report import LostWorker
from fusee.wire.worker_messages import EndReason, SessionEnd
lazy from fusee.base.clock import Clock
lazy from fusee.server.leases import LeaseTable, LeaseTiming
lazy from fusee.server.session import Session

LOST_NS = 3600 * 1_000_000_000
"""A lost worker that nothing replaces is forgotten after this: it may have been scaled down."""
LOST_WORKERS_MAX = 64
EXPIRED_CALLER_NS = 60 * 1_000_000_000
"""A worker tries again several times a second, so an older refusal explains nothing."""
_TIMEOUTS = (EndReason.SILENT, EndReason.NOT_READING, EndReason.RELEASE_TIMEOUT)
_KEY_REFUSALS = (EndReason.WRONG_KEY, EndReason.KEY_MISSING)


class _Loss(NamedTuple):
    worker_id: bytes
    name: str
    address: str
    end: SessionEnd
    at_ns: int
    fleet: str
    worker_count: int
    """How many workers its fleet had while it still had this one."""


class Outages:
    """The lost workers and the unowned shards of one reign."""

    def __init__(self, leases: LeaseTable, clock: Clock, timing: LeaseTiming) -> None:
        self._leases = leases
        self._clock = clock
        self._timing = timing
        self.key_refusal = ""
        """See `WorkerReport.key_refusal`."""
        self._expired_caller: tuple[str, int] = "", 0
        self._losses: list[_Loss] = []
        self._unowned_since_ns: dict[int, int] = {}

    def on_ended(self, session: Session, end: SessionEnd) -> None:
        """Note why a session ends, while the lease table still has its worker."""
        if session.has_joined and end.reason in _TIMEOUTS:
            now_ns, count = self._clock.monotonic_ns(), len(session.fleet.workers)
            address = session.peer.address
            loss = _Loss(
                session.worker_id, session.name, address, end, now_ns, session.fleet.name, count
            )
            self._losses = [*self._losses, loss][-LOST_WORKERS_MAX:]

    def on_refused(self, session: Session, end: SessionEnd) -> None:
        """Note a refusal if its cause is the worker's keys."""
        if end.reason in _KEY_REFUSALS:
            self.key_refusal = f"{session.name} at {session.peer.address}: {end.text}"

    def on_expired_caller(self, address: str) -> None:
        """Note a TLS handshake that has failed for the dates of the caller's certificate."""
        self._expired_caller = address, self._clock.monotonic_ns()

    def expired_caller(self) -> str:
        """See `WorkerReport.expired_caller`."""
        address, at_ns = self._expired_caller
        return address if self._clock.monotonic_ns() - at_ns < EXPIRED_CALLER_NS else ""

    def on_joined(self, session: Session) -> None:
        """Forget the lost worker that a worker is, has the name of, or makes up for."""
        self.key_refusal, self._expired_caller = "", ("", 0)
        losses, count = self._losses, len(session.fleet.workers)
        replaced = (
            [one for one in losses if one.worker_id == session.worker_id]
            or [one for one in losses if one.name == session.name]
            or [
                one
                for one in losses
                if one.fleet == session.fleet.name and one.worker_count <= count
            ]
        )
        if replaced:
            losses.remove(replaced[0])

    def tick(self) -> None:
        """Note which shards have no owner, and forget old losses."""
        now_ns, since_ns = self._clock.monotonic_ns(), self._unowned_since_ns
        self._unowned_since_ns = {shard: since_ns.get(shard, now_ns) for shard in self._unowned()}
        self._losses = [one for one in self._losses if now_ns - one.at_ns < LOST_NS]

    def lost_workers(self) -> list[LostWorker]:
        """Return the workers that have stopped answering and were not replaced, oldest first."""
        now_ns = self._clock.monotonic_ns()
        return [
            LostWorker(
                one.name,
                one.address,
                str(one.end.reason),
                one.end.text,
                (now_ns - one.at_ns) // 1_000_000,
            )
            for one in self._losses
        ]

    def unowned_count(self) -> int:
        """Return how many shards have been moving or free for longer than a lease period."""
        now_ns, since_ns = self._clock.monotonic_ns(), self._unowned_since_ns
        lease_ns = self._timing.lease_ns
        return sum(now_ns - since_ns.get(shard, now_ns) > lease_ns for shard in self._unowned())

    def _unowned(self) -> list[int]:
        """Leave out the reserved shards, which are reported as such."""
        leases = self._leases
        return [
            shard
            for fleet in leases.in_use()
            for shard in fleet.leases
            if leases.owner_of(shard) is None
            if (lease := leases.shards[shard]).session is not None or not lease.holder
        ]
