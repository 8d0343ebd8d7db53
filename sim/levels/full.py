"""The full level: SDK, engine, journal, log and drivers, running random workflows.

Only the device, time, randomness and threads are simulated. A seed first injects the faults of its
plan and then stops them. After that every run must end and every caller must get a reply, and no
guarantee may have been broken.
"""

from __future__ import annotations

import asyncio
import traceback
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, Final

from fusee.sdk.registry import Registry
from fusee.testing.world.fault_plan import POINTS, NoFaults, RandomPlan
from fusee.testing.world.outcome import SeedOutcome, SeedVerdict, Stuck
from fusee.testing.world.seeds import stream
from sim.checkers.ledger import Ledger
from sim.checkers.messages import torn_messages
from sim.checkers.timers import early_timers
from sim.files.stores import file_chances
from sim.full.coverage import HAPPENINGS, happened
from sim.full.crash_schedule import SpreadPlan
from sim.full.fault_plan import FAMILIES, draw_weather
from sim.full.observer import EngineObserver, is_settled
from sim.full.service import LoggingService
from sim.full.stores import StoreFaultInjector
from sim.store_faults import COMMIT_POINTS, STORE_MARKS, StoreWorld
from sim.tracebacks import portable_tracebacks
from sim.verdicts import is_cut_short
from sim.workloads.clients import Client
from sim.workloads.interpreter import workflows
from sim.workloads.programs import ProgramGenerator

if TYPE_CHECKING:
    from fusee.sdk.workflow import Workflow

__all__ = ["FAMILIES", "MARKS", "NAME", "WORK", "WORKLOADS", "Options", "run_seed"]

NAME: Final = "full"
WORKLOADS: Final = ("programs", "files")
"""`files` has the store in real files, and its faults below SQLite."""
WORK: Final = {"workflows": 20, "steps": 60, "recoveries": 3, "crashes": 3, "late_crashes": 3}
"""What the median seed must do at least, or the campaign is idle."""
MARKS: Final = (
    *(f"death:{point}" for point in (*POINTS, *COMMIT_POINTS)),
    "fault:write-error", "fault:damage", "fault:garbage", "fault:evict", "fault:evict-at-work",
    "fault:close", "fault:clock", "fault:clock-back", "check:rebuilt", "check:unread",
    "refusal:AlreadyRunning", "refusal:AlreadyFinished", "refusal:WorkflowFinished",
    "mode:inline", "mode:thread", "mode:buffered", "refused-to-open",
    "run:only-stored", "log:let-go", "fault:stall", "fault:clock-at-work", "check:recovered",
    *HAPPENINGS, "step:timed-out", *STORE_MARKS, "store:refused", "store:slowed",
)  # fmt: skip
HEALED_S: Final = 400_000.0
"""How much virtual time everything has to end in, once there is peace."""
EVENTS_MAX: Final = 400_000
POLL_S: Final = 50.0
FAULTS_S: Final = 60
"""How long things go wrong, while a process serves."""
TRACEBACK_LINES: Final = 30
CLOSES_IN_A_CALL: Final = 0.01


@dataclass(frozen=True, slots=True)
class Options:
    """The parts of a seed that a campaign can turn off."""

    without: frozenset[str] = frozenset()
    events_max: int = EVENTS_MAX
    workload: str = "programs"
    clients_max: int = 4
    keys: tuple[bytes, ...] = ()


class Seed:
    """One seed of this level, from drawing its faults to its verdict."""

    def __init__(self, seed: int, options: Options) -> None:
        self.seed = seed
        self.options = options
        random = stream(seed, "weather")
        self.weather = draw_weather(random, options.without)
        is_on_files = options.workload == "files"
        self.weather.chances.update(file_chances(seed, options.without, is_on_files=is_on_files))
        self.ledger = Ledger()
        self._where: list[str] = []
        """Where our own code raised, as text."""
        self.service = LoggingService(self.ledger, self._closes_in_a_call)
        self._draws = stream(seed, "calls")
        self.witness = EngineObserver(
            self.ledger, self.service, self.weather, stream(seed, "witness")
        )
        self.registry = Registry(self.make_workflows())
        self.world = StoreWorld(
            seed,
            lambda: self.registry,
            plan=SpreadPlan(
                stream(seed, "plan"),
                self.weather.chances,
                self.weather.flush_fail,
                deaths_max=random.choice([4, 4, 6, 6, 10, 24]),
            ),
            settings=replace(self.weather.settings, keys=options.keys),
            watcher=self.witness,
            events_max=options.events_max,
            is_on_files=is_on_files,
        )
        self.service.world = self.witness.world = self.world
        self.store_trouble = self.witness.store_trouble = StoreFaultInjector(
            self.world, stream(seed, "store"), self.weather.store_faults
        )
        self.clients = self.make_clients()

    def make_workflows(self) -> list[Workflow[Any, Any]]:
        """Return the application's workflows. Another workload overrides this and the next two."""
        return workflows(self.service)

    def check_workload(self) -> None:
        """Check the finished seed. The clients of this workload have checked each reply already."""

    def make_clients(self) -> list[Client]:
        """Return the clients."""
        random = stream(self.seed, "clients")
        count = random.randint(1, self.options.clients_max)
        ids = [f"order-{number}" for number in range(random.choice([3, 5, 12]))]
        workflow = self.registry.newest("perform")
        return [
            Client(
                self.world,
                self.ledger,
                workflow,
                ProgramGenerator(
                    random, ids, has_big=self.weather.settings.sizes.next_bytes > 1 << 20
                ),
                stream(self.seed, f"client {number}"),
                ids,
            )
            for number in range(count)
        ]

    async def story(self) -> None:
        """Run the clients under faults, then let all work finish without faults."""
        calls = max(8, 100 // len(self.clients))
        work = [asyncio.ensure_future(client.work(calls)) for client in self.clients]
        closing = asyncio.ensure_future(self._close_at_times())
        hurting = asyncio.ensure_future(self.store_trouble.rage())
        for _ in range(FAULTS_S):
            # A pause between two lives is not counted: it may be an hour.
            await self.world.serving()
            await self.world.sleep(1.0)
            self.store_trouble.on_second()
        await closing
        await hurting
        self.world.heal()
        self.weather.damage = self.weather.evict = self.weather.stall = 0.0
        self.weather.clock_us = 0
        self.world.wall_offset_us = max(0, self.world.wall_offset_us)
        await self.store_trouble.end()
        for client in work:
            await client
        waited_s = 0.0
        while (open_count := await self.world.call(_open_count)) and waited_s < HEALED_S:
            await self.world.sleep(POLL_S)
            waited_s += POLL_S
        if open_count:
            raise Stuck(f"{open_count} runs are still open {HEALED_S:,.0f} s after the last fault")
        while not is_settled(process := await self.world.serving()):
            await self.world.sleep(1.0)
        self.witness.compare(process)

    def _closes_in_a_call(self) -> bool:
        """Draw whether the process is asked to close in the middle of a step's call."""
        if not self.weather.closings or isinstance(self.world.plan, NoFaults):
            return False
        return self._draws.random() < CLOSES_IN_A_CALL

    async def _close_at_times(self) -> None:
        """From time to time, shut the busy process down cleanly, as a deployment does."""
        random = stream(self.seed, "closings")
        for _ in range(self.weather.closings):
            await self.world.sleep(random.random() * random.choice([0.05, 1.0, 10.0]))
            process = self.world.process
            if process is not None and process.is_open:
                self.world.marks.hit("fault:close")
                process.close()

    @portable_tracebacks()
    def run(self) -> SeedOutcome:
        """Run the seed and return its outcome."""
        verdict, violations = SeedVerdict.CLEAN, []
        world = self.world
        try:
            world.run(self.story())
            world.shut()
            facts = self.witness.readable_facts()
            assert facts is not None, "the disk of a closed engine can be read"
            self.ledger.check(facts)
            for text in (*early_timers(facts), *torn_messages(facts)):
                self.ledger.blame(text)
            self.check_workload()
        except Stuck as stuck:
            if not is_cut_short(stuck, self.options.events_max, EVENTS_MAX):
                verdict, violations = SeedVerdict.STUCK, [str(stuck)]
            world.abandon()
        except Exception as error:
            verdict, violations = SeedVerdict.CRASHED, [f"{type(error).__name__}: {error}"]
            self._where += traceback.format_exception(error)[-TRACEBACK_LINES:]
            world.abandon()
        if world.bugs:
            verdict = SeedVerdict.CRASHED
            violations += [repr(bug) for bug in world.bugs]
            for bug in world.bugs:
                if isinstance(bug, BaseException):
                    self._where += traceback.format_exception(bug)[-TRACEBACK_LINES:]
        if self.ledger.violations:
            verdict = SeedVerdict.VIOLATION
            violations = self.ledger.violations + violations
        return self._outcome(verdict, violations)

    def _outcome(self, verdict: SeedVerdict, violations: list[str]) -> SeedOutcome:
        world, facts = self.world, self.ledger.facts
        counters = self.witness.counters
        assert isinstance(world.plan, NoFaults | RandomPlan)
        for name, count in world.marks.counts.items():
            if name.startswith("fault:"):
                counters[name] = count
        counters["lives"] = world.lives
        counters["recoveries"] = world.recoveries
        counters["crashes"] = sum(
            count for name, count in world.marks.counts.items() if name.startswith("death:")
        )
        counters["workflows"] = len(facts.started)
        counters["steps"] = len(facts.completed)
        counters["calls"] = self.service.calls
        counters["events"] = world.scheduler.events_run
        for kind, count in self.ledger.refusals.items():
            world.marks.hit(f"refusal:{kind}", count)
        for mark in happened(self.ledger):
            world.marks.hit(mark)
        settings = self.weather.settings
        if settings.is_buffered:
            world.marks.hit("mode:buffered")
        return SeedOutcome(
            self.seed,
            verdict,
            tuple(violations),
            world.trace.hash,
            dict(counters),
            world.marks.names(),
            () if verdict is SeedVerdict.CLEAN else (*world.trace.lines(), *self._where),
        )


async def _open_count(engine: Any) -> int:
    count: int = engine.runtime.core.table.open_count
    return count


def run_seed(seed: int, options: Options | None = None) -> SeedOutcome:
    """Run one seed to its verdict."""
    lived = Seed(seed, options or Options())
    outcome = lived.run()
    lived.world.dismantle()
    return outcome
