"""Connect the generated programs, the clients and the model to a level of the simulator."""

from __future__ import annotations

import asyncio
from collections import Counter, deque
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

# The engine imports these at their first use, but a planted bug needs its module loaded.
import fusee.engine.commands.fork
import fusee.engine.steps.broker
import fusee.executor.pools  # noqa: F401
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.io.encryption.keys import cipher_of
from fusee.testing.world.seeds import stream
from sim.checkers.facts import TEST_KEY
from sim.model import coverage, queues, schedules, step_workers, upgrade
from sim.model.application import Application
from sim.model.caller import Caller
from sim.model.clients import ACTIONS, START_OPTIONS, Clients
from sim.model.dropped_reasons import restore_reasons
from sim.model.history import events_of
from sim.model.old_runs import run_level_of
from sim.model.programs import FEATURES, ProgramGenerator
from sim.model.semantics import old_runs
from sim.model.semantics.events import Mismatch, Reports
from sim.model.semantics.replies import ReplyChecker
from sim.model.semantics.schedules import MARKS as SCHEDULE_MARKS
from sim.model.semantics.schedules import ScheduleRules
from sim.model.semantics.system import SystemModel

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.sdk.workflow import Workflow
    from fusee.testing.world.outcome import SeedOutcome
    from sim.checkers.ledger import Ledger

ENCRYPTION: Final = "encryption"
"""Every fourth seed encrypts its payloads."""
_PARTS: Final = (ENCRYPTION, upgrade.FAMILY, schedules.FAMILY, step_workers.FAMILY, queues.FAMILY)
FAMILIES: Final = tuple(sorted({*FEATURES, *ACTIONS, *START_OPTIONS, *_PARTS} - {"start"}))
"""The instructions and client actions that `--without` can turn off."""
MARKS: Final = (*coverage.MARKS, *old_runs.MARKS, *SCHEDULE_MARKS, "used:remote")


class ModelWorkload:
    """The workload of one seed."""

    def __init__(self, seed: int, without: frozenset[str], long_ms: int) -> None:
        self.counts: Counter[str] = Counter()
        """How often the seed reached each coverage mark."""
        self.first_level = upgrade.first_level(seed, without)
        may_encrypt = ENCRYPTION not in without
        self.keys = (TEST_KEY,) if seed % 4 == 3 and may_encrypt else ()
        self._seed = seed
        self._without = without
        self._long_ms = long_ms
        self._ledger: Ledger
        self._application: Application
        self.caller: Caller
        self._clients: Clients
        self._generator: ProgramGenerator
        self._now_us: Callable[[], int]
        self._upgrade_client: upgrade.UpgradeClient | None = None
        self._schedule_client: schedules.ScheduleClient | None = None
        self._step_workers: step_workers.StepWorkers | None = None
        self._queue_client: queues.QueueClient | None = None

    def workflows(self, service: Any, ledger: Ledger) -> list[Workflow[Any, Any]]:
        """Create the application, and return its workflows."""
        self._ledger = ledger
        self._application = Application(service, ledger)
        has_queue = queues.has_queue(self._seed, self._without)
        return [self._application.workflow, *([queues.declare_queue] if has_queue else [])]

    def clients(
        self,
        gateway: Any,
        now_us: Callable[[], int],
        clients_max: int,
        patience_s: float,
        deployment: upgrade.Upgrade,
        *,
        has_big: bool,
    ) -> list[Any]:
        """Create the clients, as a list of objects with the method `work`."""
        random = stream(self._seed, "clients")
        ids = [f"order-{number}" for number in range(random.choice([2, 4, 8]))]
        generator = ProgramGenerator(
            stream(self._seed, "programs"), ids, self._without, self._long_ms
        )
        self.caller = Caller(gateway, self._ledger, self._application)
        self._application.service.world.log = deque()  # The model needs all lines.
        count = min(random.randint(1, 4), clients_max)
        self._clients = Clients(
            self.caller,
            generator,
            random,
            now_us,
            count=count,
            patience_s=patience_s,
            has_big=has_big,
        )
        self._generator, self._now_us = generator, now_us
        if self.first_level < NEWEST_LEVEL:
            self._upgrade_client = upgrade.UpgradeClient(
                self.caller,
                self._clients,
                generator,
                stream(self._seed, "upgrade"),
                deployment,
                patience_s / 8,
                run_level_of(self._seed),
            )
        if schedules.has_schedule(self._seed, self._without):
            self.add_schedule()
        if queues.has_queue(self._seed, self._without):
            choices = stream(self._seed, "queue")
            self._queue_client = queues.QueueClient(self.caller, self._clients, generator, choices)
        if step_workers.has_pool(self._seed, self._without):
            self.add_step_workers(patience_s / 50)
        return [self]

    def add_step_workers(self, pause_s_max: float) -> step_workers.StepWorkers:
        """Give the seed remote steps, and return their step workers."""
        random = stream(self._seed, "step workers")
        cipher = cipher_of(self.keys, random.randbytes) if self.keys else None
        self._generator.has_pool = True
        self._step_workers = step_workers.StepWorkers(self.caller, random, cipher, pause_s_max)
        return self._step_workers

    def add_schedule(self) -> schedules.ScheduleClient:
        """Give the seed a schedule, and return its client."""
        random = stream(self._seed, "schedule")
        self._schedule_client = schedules.ScheduleClient(
            self.caller, self._clients, self._generator, random, self._now_us
        )
        return self._schedule_client

    async def work(self, calls: int) -> None:
        """Let all clients work side by side, and wait until all runs have ended."""
        if self._step_workers is not None:
            self._step_workers.start()
        others = (self._upgrade_client, self._schedule_client, self._queue_client)
        tasks = [asyncio.ensure_future(client.work()) for client in others if client and calls]
        await self._clients.work(calls)
        for task in tasks:
            await task
        if tasks:
            await self._clients.work(0)
        if self._step_workers is not None:
            self._step_workers.stop()
            self.counts.update("used:remote" for _ in self._step_workers.recorded)

    def check(self, *, has_workers: bool = False) -> None:
        """Compare the finished seed with the model. The ledger gets the first difference."""
        events, requests = events_of(self._ledger.facts), self.caller.requests
        reports = Reports(list(self._application.service.world.log), self.caller.calm_periods())
        if self._upgrade_client:
            reports.unacknowledged = self._upgrade_client.unacknowledged
        if has_workers and self.keys:
            restore_reasons(events, requests, reports.lines)
        rules = self._schedule_client.rules() if self._schedule_client else ScheduleRules()
        system = SystemModel(
            events,
            requests,
            self._application.step_calls,
            reports,
            rules,
            has_workers=has_workers,
        )
        try:
            system.check()
            replies = ReplyChecker(system)
            for request in requests:
                replies.check(request)
            if self._upgrade_client:
                done_index = self._upgrade_client.done_index
                done_us = self._upgrade_client.done_us
                old_runs.check_upgrade(system, done_index, done_us)
                self.counts.update(old_runs.marks_of(system, done_index))
            if self._schedule_client:
                self._schedule_client.check_starts()
            self.counts.update([*coverage.marks_of(system), *rules.marks_of(system.runs)])
            self.counts.update(["used:encryption"] if self.keys else [])
        except Mismatch as mismatch:
            self._ledger.blame(f"model: {mismatch}")
        finally:
            system.discard()

    def with_coverage(self, outcome: SeedOutcome) -> SeedOutcome:
        """Add the counts of this workload to an outcome, as counters and as marks."""
        return replace(
            outcome,
            counters=outcome.counters | dict(sorted(self.counts.items())),
            marks=tuple(sorted({*outcome.marks, *self.counts})),
        )
