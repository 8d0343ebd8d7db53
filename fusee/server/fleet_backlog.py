"""Count the work that each fleet has, so that an autoscaler can start one from zero (FL-9).

The counts of runs come from the run store. That query reads every active run, so it runs in the
background, and only while the server has fleets.
"""

import asyncio
import sqlite3
from collections import Counter
from contextlib import suppress

from fusee.base.errors import FuseeError, RunStoreDamaged
from fusee.base.fleets import FleetInfo
from fusee.io.host.background import StillWorking
from fusee.record.schedules import SCHEDULE_WORKFLOW
lazy from fusee.client.local import LocalDispatcher
lazy from fusee.runtime.parts import EngineParts
lazy from fusee.server.holds import HeldRuns
lazy from fusee.server.leases import LeaseTable
lazy from fusee.server.queues import QueueService
lazy from fusee.server.routing import CallRouter
lazy from fusee.server.session import Fleet
lazy from fusee.server.stored_calls import StoredCalls

PAUSE_S_MIN = 2.0
PAUSE_FACTOR = 50
"""The pause after a query is this many times as long as the query took."""
WAITING_NS = 5_000_000_000
"""For how long a call that was given back counts. Its origin repeats it sooner, or gives it up."""
WAITING_MAX = 10_000
"""How many such calls are counted for one fleet."""
GRANTS_MAX = 10_000
"""How many admissions that wait for a worker are attributed to their fleets."""


class FleetBacklog:
    """The backlogs of one reign. Use it on the server's loop."""

    def __init__(
        self,
        parts: EngineParts,
        local: LocalDispatcher,
        leases: LeaseTable,
        router: CallRouter,
        stored: StoredCalls,
        holds: HeldRuns,
        queues: QueueService,
    ) -> None:
        self._loop = parts.loop
        self._clock = parts.environment.clock
        self._local = local
        self._leases = leases
        self._fleets = leases.fleets
        self._router = router
        self._stored = stored
        self._holds = holds
        self._queues = queues
        self._task: asyncio.Task[None] | None = None
        self._open: Counter[str] = Counter()
        self._ready: Counter[str] = Counter()
        """By workflow, the open runs, and those that are active or due."""
        self._slots: list[tuple[str, str, int]] = []
        """See `SearchExecutor.queue_slots`."""
        self._granted: Counter[tuple[str, str]] = Counter()
        """By fleet and queue, the slots in advance that no worker can record."""
        self._stored_counts: Counter[str] = Counter()
        self._waiting: dict[str, dict[str, int]] = {}
        """By fleet, the IDs whose calls were given back, oldest first, each with the time."""
        self._since_ns: dict[str, int] = {}
        """Since when each fleet has had a backlog and no worker."""
        router.on_waiting = self._note_waiting

    def tick(self) -> None:
        """Begin or end the counting."""
        if not self._fleets.is_divided:
            self.close()
        elif self._task is None:
            self._task = self._loop.create_task(self._repeat(), name="fusee-backlog")

    def close(self) -> None:
        """End the counting."""
        if self._task is not None:
            self._task.cancel()
            self._task = None

    def _note_waiting(self, fleet: Fleet, subject: str) -> None:
        waiting = self._waiting.setdefault(fleet.name, {})
        if waiting.pop(subject, None) is not None or len(waiting) < WAITING_MAX:
            waiting[subject] = self._clock.monotonic_ns()

    # ------------------------------------------------------------ counting

    async def _repeat(self) -> None:
        while True:
            began_s = self._loop.time()
            # If the store is busy or unreadable, or there is no thread, the last answer stays.
            with suppress(FuseeError, RuntimeError, sqlite3.Error):
                try:
                    await self.count()
                except StillWorking:  # It was cancelled, and its thread ends by itself.
                    return
            await asyncio.sleep(max(PAUSE_S_MIN, PAUSE_FACTOR * (self._loop.time() - began_s)))

    async def count(self) -> None:
        """Bring the counts up to the committed log."""
        assert self._local.search is not None, "a server has a run store"
        known = {name for fleet in self._fleets for name, _ in fleet.known_code()}
        home_of = self._fleets.home_of
        unserved = [name for name in known.union(self._open) if not home_of(name).is_staffed]
        workloads, self._slots = await self._local.search.workloads(unserved)
        self._open, self._ready = Counter(), Counter()
        for workflow, open_count, ready_count in workloads:
            if workflow:  # Hidden runs have none.
                self._open[workflow] += open_count
                self._ready[workflow] += ready_count
        self._count_grants()
        self._stored_counts = self._stored.count_by_fleet()
        now_ns = self._clock.monotonic_ns()
        self._waiting = {
            fleet.name: {
                one: at_ns for one, at_ns in waiting.items() if now_ns - at_ns < WAITING_NS
            }
            for fleet in self._fleets
            if not fleet.is_staffed and (waiting := self._waiting.get(fleet.name))
        }
        self._since_ns = {
            fleet.name: self._since_ns.get(fleet.name, now_ns)
            for fleet in self._fleets
            if not fleet.is_staffed and self._backlog_of(fleet)
        }

    def _count_grants(self) -> None:
        self._granted = Counter()
        if all(fleet.is_staffed for fleet in self._fleets):
            return
        queues = self._queues.admitter.queues.items()
        grants = [(name, run[0]) for name, queue in queues for run in queue.granted]
        with suppress(RunStoreDamaged):
            for name, workflow_id in grants[:GRANTS_MAX]:
                if (fleet := self._fleets.fleet_of(workflow_id)) and not fleet.is_staffed:
                    self._granted[fleet.name, name] += 1

    # ------------------------------------------------------------ reports

    def open_runs_of(self, fleet: Fleet) -> int:
        """Return how many open runs a fleet had at the last count."""
        return self._sum_of(fleet, self._open)

    def open_workflows(self) -> dict[str, int]:
        """Return the workflows that had open runs at the last count, each with their number."""
        return dict(+self._open)

    def _sum_of(self, fleet: Fleet, counts: Counter[str]) -> int:
        return sum(count for name, count in counts.items() if self._fleets.home_of(name) is fleet)

    def _backlog_of(self, fleet: Fleet) -> int:
        runs = max(0, self._sum_of(fleet, self._ready) - self._holds.count_in(fleet))
        runs += sum(count for (name, _), count in self._granted.items() if name == fleet.name)
        calls = self._stored_counts[fleet.name] + self._router.queued_in(fleet)
        return runs + calls + (0 if fleet.is_staffed else len(self._waiting.get(fleet.name, ())))

    def report(self) -> list[FleetInfo]:
        """Describe the fleets by name. The default one is left out while nothing concerns it."""
        fleets = self._fleets
        if len(fleets.by_number) == 1:
            return []
        infos = [self._info_of(fleet) for fleet in sorted(fleets, key=lambda one: one.name)]
        return [
            one
            for one in infos
            if one.name != fleets.default.name or one.workers or one.workflows or one.backlog
        ]

    def _info_of(self, fleet: Fleet) -> FleetInfo:
        home_of, now_ns = self._fleets.home_of, self._clock.monotonic_ns()
        registered = {name for name, _ in fleet.known_code()} - {SCHEDULE_WORKFLOW}
        known = registered.union(+self._open) - {SCHEDULE_WORKFLOW}
        since_ns = now_ns if fleet.is_staffed else self._since_ns.get(fleet.name, now_ns)
        return FleetInfo(
            fleet.name,
            len(fleet.workers),
            sorted(name for name in known if home_of(name) is fleet),
            {name: home_of(name).name for name in sorted(registered) if home_of(name) is not fleet},
            home_of(SCHEDULE_WORKFLOW) is fleet,
            sorted({one.build for one in fleet.workers if one.build}),
            self._leases.count_states([fleet]),
            self.open_runs_of(fleet),
            self._backlog_of(fleet),
            (now_ns - since_ns) // 1_000_000,
            {} if fleet.is_staffed else self._slots_of(fleet),
        )

    def _slots_of(self, fleet: Fleet) -> dict[str, int]:
        slots: Counter[str] = Counter()
        for queue, workflow, count in self._slots:
            slots[queue] += count if self._fleets.home_of(workflow) is fleet else 0
        queues = self._queues.admitter.queues
        for (name, queue), count in self._granted.items():
            slots[queue] += count if name == fleet.name else 0
        return {
            name: count
            for name, count in sorted(slots.items())
            if count and name in queues and queues[name].waiting > len(queues[name].granted)
        }
