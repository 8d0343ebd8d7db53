"""Lease each shard to one worker at a time.

    free ──recorded──> granting ──committed──> held ──Revoke──> releasing ──Released──> free
      ^                                          │ the session ends, or the server restarts
      └──────── the lease has lapsed ──────── reserved ── its holder is back ──> granting

A grant is sent only when its record is committed. The log commits in order, so every append that
was accepted under an earlier lease is committed by then (SV-4).

The record is the only hidden run of `LEASES_ID`, and tells the next primary who held which shard
(SV-1). An engine that is not a server ignores it.

Each fleet has its own lease of each shard (FL-1). The server knows a lease by its *index*, which is
64 times the number of the fleet, plus the shard. Sessions and messages have only shards.
"""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial
from typing import Protocol

from fusee.base.checksum import shard_of
from fusee.base.deploy_verdict import DeployRank, is_within_wait, rank_of
from fusee.base.errors import RunStoreDamaged
from fusee.base.limits import SHARD_COUNT
from fusee.engine.runs.run_table import LEASES_ID
from fusee.record.kinds import LeaseRow, LeasesChanged
from fusee.server.fleet_moves import FleetMoves
from fusee.server.placement import Placement
from fusee.server.session import Fleet, Session, SessionError
from fusee.server.stragglers import StragglerTable
from fusee.wire.worker_messages import Code, EndReason, Grant, Revoke
lazy from fusee.base.clock import Clock
lazy from fusee.engine.core import Core
lazy from fusee.server.census import CodeCensus
lazy from fusee.server.fleets import FleetTable


@dataclass(frozen=True, slots=True)
class LeaseTiming:
    """The periods of a server."""

    lease_ns: int
    grace_ns: int
    """How long running step functions may take before a planned move."""

    @property
    def lapse_ns(self) -> int:
        """A lease has surely ended after this, even if the worker's clock runs slower (SV-3)."""
        return _with_margin(self.lease_ns)


def _with_margin(lease_ns: int) -> int:
    return lease_ns + lease_ns // 10


@dataclass(slots=True)
class ShardLease:
    """The lease of one shard."""

    number: int = 0
    holder: bytes = b""
    """The ID of the worker that has the lease or may reclaim it; empty if the shard is free."""
    session: Session | None = None
    """The holder's session; None while the shard is free or reserved."""
    reserved_until_ns: int = 0
    release_by_ns: int = 0
    """Set while the holder has been asked to release the shard."""


class LeaseListener(Protocol):
    """Learns when the owner of a shard changes. It gets the index of the lease."""

    def on_granted(self, shard: int) -> None:
        """The shard has an owner, which has been told so."""
        ...

    def on_released(self, session: Session, shard: int) -> None:
        """The session no longer owns the shard."""
        ...

    def on_homes_changed(self) -> None:
        """Workflows have moved between fleets, or the first fleet has begun to get leases."""
        ...


class LeaseTable:
    """The leases of one reign. It changes them in `plan`, which the coordinator calls when due."""

    def __init__(
        self,
        core: Core,
        fleets: FleetTable,
        census: CodeCensus,
        clock: Clock,
        timing: LeaseTiming,
        listener: LeaseListener,
    ) -> None:
        """Reserve the recorded leases for their holders (SV-7). Raises `RunStoreDamaged`."""
        self._core = core
        self.fleets = fleets
        self.moves = FleetMoves(core.table, fleets, self)
        self._census = census
        self._clock = clock
        self._timing = timing
        self._listener = listener
        self.workers: dict[bytes, Session] = {}
        """The sessions that take shards, by worker ID, oldest first."""
        self.resting: dict[Session, int] = {}
        """The workers that are or may be slow, and until when others get the shards (PG-10)."""
        self.shards: list[ShardLease] = []
        """The leases of all fleets, by index."""
        for fleet in fleets:
            self.make_room(fleet)
        self._settled: set[Fleet] = set()
        """The fleets in which no plan can change anything, until a worker or a lease changes."""
        self._paused: set[Fleet] | None = None
        """The fleets that release their shards for a move. None if that must be planned again."""
        self.stragglers = StragglerTable(self.holder_for, timing.lapse_ns)
        self._borrowers: dict[tuple[int, Session], None] = {}
        """The shards that closing workers have asked for, oldest request first."""
        self._unchecked_since_ns: dict[Fleet, int] = {}
        """Since when only workers that have not passed their deploy checks could take shards."""
        self.is_plan_due = False
        self._is_recorded = True
        recorded = core.hidden.latest(LEASES_ID, LeasesChanged) or LeasesChanged(0, 0, 0, ())
        self._last_number = recorded.last_number
        self.application: str = recorded.application
        """The name of the application whose workers get leases, or "" if none is known (SV-24)."""
        self._inherited_ns = recorded.period_ms * 1_000_000
        """The previous primary's lease period, which may have been longer."""
        self.inherited_until_ns = 0
        """Until then, a holder of a lease of the previous reign may still be acting."""
        if recorded.leases:
            period_ns = max(self._inherited_ns, timing.lease_ns)
            self.inherited_until_ns = clock.monotonic_ns() + _with_margin(period_ns)
        for row in recorded.leases:
            holder = bytes.fromhex(row.worker)
            if row.shard // SHARD_COUNT in fleets.by_number:  # Else its fleet has just retired.
                lease = ShardLease(row.number, holder, None, self.inherited_until_ns)
                self.shards[row.shard] = lease

    def make_room(self, fleet: Fleet) -> None:
        """Add the leases of a new fleet."""
        self.shards += [ShardLease() for _ in range(len(self.shards), fleet.leases.stop)]

    def fleet_at(self, shard: int) -> Fleet:
        """Return the fleet of a lease."""
        return self.fleets.by_number[shard // SHARD_COUNT]

    def index_of(self, workflow_id: str) -> int:
        """Return the lease of an ID that has a run (FL-2). Raises `RunStoreDamaged`."""
        fleet = self.fleets.fleet_of(workflow_id) or self.fleets.default
        return fleet.number * SHARD_COUNT + shard_of(workflow_id, SHARD_COUNT)

    def owner_of(self, shard: int) -> Session | None:
        """Return the session that takes the calls of a shard now."""
        lease = self.shards[shard]
        session = lease.session
        if session is None or lease.release_by_ns or session.is_leaving:
            return None
        return session if shard % SHARD_COUNT in session.leases else None

    def holder_for(self, workflow_id: str) -> Session | None:
        """Return the session that has been granted the lease of an ID, and has not released it."""
        try:
            shard = self.index_of(workflow_id)
        except RunStoreDamaged:
            return None  # No worker can read the run either.
        session = self.shards[shard].session
        return session if session is not None and shard % SHARD_COUNT in session.leases else None

    def eligible(self) -> list[Session]:
        """Return the workers of all fleets that may get work."""
        return [worker for fleet in self.fleets for worker in fleet.eligible()]

    def is_vacant(self, shard: int) -> bool:
        """Return whether a shard is recorded as free, and no worker is there to take it."""
        is_free = self._is_recorded and not self.shards[shard].holder
        return is_free and not self.fleet_at(shard).is_staffed

    def is_silent(self, session: Session) -> bool:
        """Return whether a worker has missed two heartbeats, so that it may be hung or lost."""
        return self._clock.monotonic_ns() - session.heard_ns > self._timing.lease_ns // 2

    def has_leases(self, fleet: Fleet) -> bool:
        """See `FleetLeases.has_leases`."""
        return any(self.shards[shard].holder for shard in fleet.leases)

    def has_reserved(self, fleet: Fleet) -> bool:
        """See `FleetLeases.has_reserved`."""
        leases = (self.shards[shard] for shard in fleet.leases)
        return any(lease.holder and lease.session is None for lease in leases)

    def in_use(self) -> list[Fleet]:
        """Return the fleets whose shards should have owners. The others are scaled to zero."""
        fleets = [fleet for fleet in self.fleets if fleet.workers or self.has_leases(fleet)]
        return fleets or [self.fleets.default]

    def count_states(self, fleets: list[Fleet]) -> dict[str, int]:
        """Return `WorkerReport.shards` for some fleets."""
        counts: dict[str, int] = dict.fromkeys(("held", "moving", "reserved", "free"), 0)
        for shard in (shard for fleet in fleets for shard in fleet.leases):
            lease = self.shards[shard]
            if self.owner_of(shard) is not None:
                counts["held"] += 1
            elif lease.session is not None:
                counts["moving"] += 1
            else:
                counts["reserved" if lease.holder else "free"] += 1
        return counts

    # ------------------------------------------------------------ events

    def join(self, session: Session) -> None:
        """Add a worker. The next plan gives it back the shards that are reserved for it."""
        self.workers[session.worker_id] = session
        session.fleet.workers.append(session)
        self.on_workers_changed()

    def leave(self, session: Session) -> None:
        """Grant nothing more to a worker, which will release its shards by itself."""
        if session.is_leaving:
            return
        session.is_leaving = True
        for shard, lease in enumerate(self.shards):
            if lease.session is session and shard % SHARD_COUNT not in session.leases:
                self._free(lease)
        self.on_workers_changed()

    def rest(self, session: Session, until_ns: int) -> None:
        """Move all shards of a slow worker at once, and give it more time than usual for that."""
        self.resting[session] = until_ns
        for shard in [one for one in session.fleet.leases if self.owner_of(one) is session]:
            self._revoke(shard)
            self.shards[shard].release_by_ns += self._timing.lapse_ns
        self.on_workers_changed()

    def borrow(self, session: Session, shard: int) -> None:
        """Grant a free shard to a closing worker if no other worker takes it (SV-21)."""
        if not (session.has_joined and session.is_leaving):
            return
        self._borrowers[session.fleet.leases[shard], session] = None
        self.request_plan()

    def release(self, session: Session, leases: Mapping[int, int]) -> None:
        """Take shards back from their holder. Raises `SessionError` if it does not hold them."""
        for shard, number in leases.items():
            if session.leases.get(shard) != number:
                text = f"this session does not hold lease {number} of shard {shard}"
                raise SessionError(EndReason.FENCED, text)
            del session.leases[shard]
            self._free(self.shards[session.fleet.leases[shard]])
            self._listener.on_released(session, session.fleet.leases[shard])

    def drop(self, session: Session, *, has_stopped: bool) -> None:
        """End the leases of a session. Unless its worker `has_stopped`, they must lapse first."""
        del self.workers[session.worker_id]
        session.fleet.workers.remove(session)
        self.resting.pop(session, None)
        self._borrowers = {key: None for key in self._borrowers if key[1] is not session}
        self.stragglers.on_ended(session, has_stopped=has_stopped)
        until_ns = 0 if has_stopped else session.heartbeat_ns + self._timing.lapse_ns
        for shard, lease in enumerate(self.shards):
            if lease.session is session:
                lease.session, lease.release_by_ns, lease.reserved_until_ns = None, 0, until_ns
                if session.leases.pop(shard % SHARD_COUNT, None) is not None:
                    self._listener.on_released(session, shard)
        self.on_workers_changed()

    def overdue(self) -> list[Session]:
        """Return the workers that have not released a shard in time."""
        now_ns = self._clock.monotonic_ns()
        late = (lease.session for lease in self.shards if 0 < lease.release_by_ns <= now_ns)
        return [session for session in dict.fromkeys(late) if session is not None]

    def extend_releases(self, session: Session) -> None:
        """Give a worker at least another lease period for the releases that it was asked for."""
        until_ns = self._clock.monotonic_ns() + self._timing.lapse_ns
        for shard in session.leases:
            lease = self.shards[session.fleet.leases[shard]]
            if lease.release_by_ns:
                lease.release_by_ns = max(lease.release_by_ns, until_ns)

    def extend_reservations(self) -> None:
        """Keep the reserved shards for another lease period, because no worker can return now."""
        until_ns = self._clock.monotonic_ns() + self._timing.lapse_ns
        for lease in self.shards:
            if lease.holder and lease.session is None:
                lease.reserved_until_ns = max(lease.reserved_until_ns, until_ns)

    def name_application(self, name: str) -> None:
        """Set the application's name. It is recorded no later than the next grant."""
        if name != self.application:
            self.application, self._is_recorded = name, False
            self.request_plan()

    def moves_for(self, shard: int, code: Code) -> bool:
        """Return whether a start must wait, because its shard moves to a worker with its code."""
        owner, fleet = self.owner_of(shard), self.fleet_at(shard)
        if not any(code in worker.code for worker in self._takers(fleet)):
            return False
        self._census.note_wanted(shard % SHARD_COUNT, code)
        if owner is None or not self._census.is_ready:
            return True
        if not self._placement(fleet).is_misplaced(shard, owner):
            return False
        self._revoke(shard)  # It does not queue behind other moves, because a caller waits.
        return True

    def request_plan(self) -> None:
        """Have `plan` called soon."""
        self.is_plan_due = True
        self._core.wake()

    def on_workers_changed(self) -> None:
        """Plan again, because other workers take shards now."""
        self._census.set_active(any(map(self._is_mixed, self.fleets)))
        self.plan_again()

    def plan_again(self) -> None:
        """Have `plan` called soon, and let it reconsider all fleets and their workflows."""
        self._settled.clear()
        self._paused = None
        self.request_plan()

    def _is_mixed(self, fleet: Fleet) -> bool:
        return len({worker.code for worker in self._takers(fleet)}) > 1

    def _free(self, lease: ShardLease) -> None:
        lease.holder, lease.session, lease.release_by_ns = b"", None, 0
        self._is_recorded = False
        self.plan_again()

    # ------------------------------------------------------------ planning

    def plan(self) -> None:
        """Grant the shards that can be granted, and begin the next move if none is under way."""
        self.stragglers.end_lapsed(self._clock.monotonic_ns())
        grants = self._reclaim()
        if self._paused is None or self._paused or grants:
            self._paused = self._move_workflows()
        paused = self._paused
        for fleet in self.fleets:
            if fleet in paused:
                for shard in filter(self.owner_of, fleet.leases):
                    self._revoke(shard)
            elif fleet not in self._settled:
                self._plan_fleet(fleet, grants)
        if not self._is_recorded:
            self._record(grants)
        self.is_plan_due = False

    def _move_workflows(self) -> set[Fleet]:
        """Return the fleets that must have no leases, because workflows move between them."""
        fleets = self.fleets
        if len(fleets.by_number) == 1:
            self.moves.note_code()  # The first other fleet may join while this one restarts.
            return set()
        before = fleets.is_divided, dict(fleets.homes)
        paused = self.moves.plan()
        fleets.record()
        if (fleets.is_divided, fleets.homes) != before:
            self._listener.on_homes_changed()
        return paused

    def _plan_fleet(self, fleet: Fleet, grants: dict[int, tuple[Session, int]]) -> None:
        defers, takers = self._defers(fleet), self._takers(fleet)
        if defers or not takers:
            for shard, session in list(self._borrowers):
                is_free = shard in fleet.leases and not self.shards[shard].holder
                if is_free and not self._has_foreign_stragglers(session, shard):
                    del self._borrowers[shard, session]
                    grants[shard] = self._assign(self.shards[shard], session)
        if takers and self._census.is_ready and not defers:
            placement = self._placement(fleet)
            for shard in fleet.leases:
                if not (lease := self.shards[shard]).holder:
                    grants[shard] = self._assign(lease, placement.assign(shard))
            owners = {n: owner for n in fleet.leases if (owner := self.owner_of(n))}
            is_settled = len(owners) == SHARD_COUNT  # Shards move one at a time (SV-6).
            if is_settled and (moved := self._next_move(placement, owners)) is not None:
                self._revoke(moved)
            elif is_settled and not self._is_mixed(fleet):
                self._settled.add(fleet)

    def _has_foreign_stragglers(self, session: Session, shard: int) -> bool:
        """Return whether a borrower may have outcomes for runs that have left its fleet (FL-6)."""
        try:
            ids = self.stragglers.ids_of(session, shard % SHARD_COUNT)
            return self.fleets.is_divided and any(self.index_of(one) != shard for one in ids)
        except RunStoreDamaged:
            return True

    def _next_move(self, placement: Placement[Session], owners: dict[int, Session]) -> int | None:
        """Return the shard to move, first from an owner that has not passed its deploy check."""
        takers = set(self._takers(self.fleet_at(min(owners))))
        unchecked = next((shard for shard, owner in owners.items() if owner not in takers), None)
        return placement.next_move(owners) if unchecked is None else unchecked

    def _defers(self, fleet: Fleet) -> bool:
        """Return whether no taker has passed its deploy check, and a better one may come (DC-13).

        That may be a taker itself, a worker that is starting, or a holder of the last reign.
        """
        takers, now_ns = self._takers(fleet), self._clock.monotonic_ns()
        if not takers or takers[0].has_passed:
            self._unchecked_since_ns.pop(fleet, None)
            return False
        since_ns = self._unchecked_since_ns.setdefault(fleet, now_ns)
        if self.has_reserved(fleet) and now_ns < self.inherited_until_ns:
            return True
        is_checking = any(rank_of(one.deploy_check) is DeployRank.CHECKING for one in takers)
        is_early = is_within_wait(now_ns - since_ns, is_checking=is_checking)
        return is_early and not any(one.leases for one in takers)

    def _reclaim(self) -> dict[int, tuple[Session, int]]:
        """Give reserved shards back to holders that have returned, and free the lapsed ones."""
        now_ns = self._clock.monotonic_ns()
        grants: dict[int, tuple[Session, int]] = {}
        for shard, lease in enumerate(self.shards):
            if lease.holder and lease.session is None:
                session = self.workers.get(lease.holder)
                if session is not None and not session.is_leaving:
                    grants[shard] = self._assign(lease, session)
                elif session is not None or now_ns >= lease.reserved_until_ns:
                    self._free(lease)
        return grants

    def _takers(self, fleet: Fleet) -> list[Session]:
        takers = fleet.staff()
        return [worker for worker in takers if worker not in self.resting] or takers

    def _placement(self, fleet: Fleet) -> Placement[Session]:
        counts = Counter(self.shards[shard].session for shard in fleet.leases)
        loads = {one: counts[one] for one in self._takers(fleet)}
        return Placement(loads, partial(self._needs_of, fleet))

    def _needs_of(self, fleet: Fleet, shard: int) -> tuple[set[Code], set[Code]]:
        """Return `CodeCensus.needs_of` without the workflows of other fleets."""
        running, waiting = self._census.needs_of(shard % SHARD_COUNT)
        if self.fleets.is_divided:
            home_of = self.fleets.home_of
            running = {code for code in running if home_of(code[0]) is fleet}
            waiting = {code for code in waiting if home_of(code[0]) is fleet}
        return running, waiting

    def _assign(self, lease: ShardLease, session: Session) -> tuple[Session, int]:
        self._last_number += 1
        lease.number, lease.holder, lease.session = self._last_number, session.worker_id, session
        self._is_recorded = False
        return session, lease.number

    def _revoke(self, shard: int) -> None:
        lease, timing = self.shards[shard], self._timing
        assert lease.session is not None, "only a held shard is revoked"
        self._settled.discard(lease.session.fleet)
        lease.release_by_ns = self._clock.monotonic_ns() + timing.grace_ns + timing.lapse_ns
        lease.session.send(Revoke(shard % SHARD_COUNT, lease.number, timing.grace_ns // 1_000_000))

    def _record(self, grants: dict[int, tuple[Session, int]]) -> None:
        period_ns = self._timing.lease_ns
        if self._clock.monotonic_ns() < self.inherited_until_ns:
            period_ns = max(period_ns, self._inherited_ns)
        rows = tuple(
            LeaseRow(shard, lease.number, lease.holder.hex())
            for shard, lease in enumerate(self.shards)
            if lease.holder
        )
        now_us = self._core.log.now_us()
        record = LeasesChanged(
            now_us, self._last_number, period_ns // 1_000_000, rows, self.application
        )
        ticket = self._core.hidden.replace(LEASES_ID, record)
        self._core.gate.when(ticket, self._send_grants, grants)
        self._is_recorded = True

    def _send_grants(self, grants: dict[int, tuple[Session, int]]) -> None:
        by_session: dict[Session, dict[int, int]] = {}
        for shard, (session, number) in grants.items():
            lease = self.shards[shard]
            if lease.session is session and lease.number == number:
                by_session.setdefault(session, {})[shard % SHARD_COUNT] = number
        for session, leases in by_session.items():
            session.leases.update(leases)
            steps = self.stragglers.of_shards(leases)
            if self.fleets.is_divided:
                steps = [one for one in steps if self.holder_for(one.workflow_id) is session]
            session.send(Grant(leases, self._core.log.now_us(), steps))
            for shard in leases:
                self._listener.on_granted(session.fleet.leases[shard])
        if by_session:
            self._paused = None  # Their code counts now, even if it has not passed its check.
        self.request_plan()
