"""The cluster level: three complete replicas, with clients that call any of them.

Workflows, engine, node, replica, log and peer connections are all the real code. Only disks,
sockets, threads and clocks are simulated. A seed first injects faults and then stops them. After
that every run must end, every caller must get a reply, all replicas must agree, and the view must
stay stable.
"""

from __future__ import annotations

import asyncio
import traceback
from collections import Counter
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, Final

from fusee.base.errors import NoQuorum, OutcomeUnknown, Overloaded
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.testing.world.fault_plan import POINTS, RandomPlan
from fusee.testing.world.outcome import SeedOutcome, SeedVerdict, Stuck
from fusee.testing.world.scheduler import START_US
from fusee.testing.world.seeds import stream
from sim.cluster.bit_flips import NOISE_MARKS, BitFlipInjector
from sim.cluster.fault_plan import FAMILIES, FAULTS_S, TURMOIL, draw_timing, draw_weather
from sim.cluster.group import SimCluster
from sim.cluster.growth import GROWTH_MARKS, draw_growth
from sim.cluster.operator_errors import MISHAP_MARKS, OperatorErrors
from sim.cluster.starvation import STARVATION_MARKS, draw_starvation
from sim.cluster.stores import STORE_POINTS
from sim.cluster.suspension import SUSPENSION_MARKS
from sim.cluster.timed_faults import TimedFaults
from sim.files.stores import file_chances
from sim.full.coverage import HAPPENINGS, happened
from sim.protocol.convergence import StableViewChecker
from sim.store_faults import STORE_MARKS
from sim.tracebacks import portable_tracebacks
from sim.verdicts import is_cut_short
from sim.workloads.clients import Client
from sim.workloads.interpreter import workflows
from sim.workloads.programs import ProgramGenerator

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from fusee.embed.engine import Engine
    from fusee.sdk.workflow import Workflow
    from fusee.testing.world.process import Answer, Process
    from sim.checkers.ledger import Ledger
    from sim.cluster.machine import Machine
    from sim.cluster.service import GroupLedger
    from sim.workloads.interpreter import Service

__all__ = ["FAMILIES", "MARKS", "NAME", "WORK", "WORKLOADS", "Options", "run_seed"]

NAME: Final = "cluster"
WORKLOADS: Final = {"programs": 1.0, "operators": 5.0, "files": 1.0}
"""With how much more often people change the group, or its directories. `files` has the stores in
real files, and their faults below SQLite."""
MEMBERS: Final = 3
WORK: Final = {"workflows": 8, "steps": 25, "reigns": 2, "decided": 50, "late_crashes": 2}
MARKS: Final = (
    *(f"fault:{kind}" for kind in TURMOIL),
    *(f"death:{point}" for point in (*POINTS, *STORE_POINTS)),
    *HAPPENINGS, *NOISE_MARKS, *SUSPENSION_MARKS, *MISHAP_MARKS, *GROWTH_MARKS, *STARVATION_MARKS,
    "check:deposed", "check:following", "end:without-one", "fault:damage",
    "fault:log-damage", "fault:write-error",
    "step:timed-out", "log:let-go", "store:exchanged", *STORE_MARKS,
    "store:given-up", "check:checkpoint",
    "replace:again", "replace:done", "replace:elsewhere", "replace:by-log", "replace:by-store",
    "replace:blank-meanwhile", "fault:clock-back", "fault:clock-of-primary", "run:past-retention",
)  # fmt: skip
HEALED_S: Final = 120.0
"""How much virtual time everything has to end in, once there is peace."""
EVENTS_MAX: Final = 1_000_000
POLL_S: Final = 0.025
CALLS: Final = 50
RETURN_CALLS: Final = 12
RETURN_S: Final = 2.0
"""So long things go wrong again when a machine is back: that is when checkpoints travel."""
LONG_MS: Final = 1_200
"""How long the longest sleeps take: more than an engine trusts its clock for, and not much more.

Heartbeats go on meanwhile, and cost real time."""
TRACEBACK_LINES: Final = 30


@dataclass(frozen=True, slots=True)
class Options:
    """The parts of a seed that a campaign can turn off."""

    without: frozenset[str] = frozenset()
    events_max: int = EVENTS_MAX
    clients_max: int = 4
    workload: str = "programs"
    keys: tuple[bytes, ...] = ()
    format_level: int = NEWEST_LEVEL


class Callers:
    """The clients' access to the group: any replica accepts a call."""

    def __init__(self, machines: list[Machine], ledger: GroupLedger, seed: int) -> None:
        self.is_peace = False
        """Whether the faults have ended: from then on every call is answered."""
        self._machines = machines
        self._ledger = ledger
        self._random = stream(seed, "callers")
        self.unknown: Counter[str] = Counter()

    async def sleep(self, time_s: float) -> None:
        """Wait in virtual time."""
        await self._machines[0].sleep(time_s)

    async def attempt(
        self,
        make: Callable[[Engine], Awaitable[Any]],
        seen: Callable[[Process, Any, BaseException | None], None],
        *,
        on_timeout: Callable[[], None] | None = None,
    ) -> Answer | None:
        """Call a random serving replica. Return None if the call's outcome is unknown.

        Once the faults have ended, a call must get its answer. If it ends with `OutcomeUnknown`
        then, `on_timeout` is called instead of reporting that, and the caller must find the reason.
        """
        is_known, is_peace = True, self.is_peace

        def heard(process: Process, value: Any, error: BaseException | None) -> None:
            nonlocal is_known
            is_queue_full = isinstance(error, Overloaded) and "max_waiting" in str(error)
            if isinstance(error, OutcomeUnknown | NoQuorum | Overloaded) and not is_queue_full:
                self.unknown[type(error).__name__] += 1
                is_known = False
                if not is_peace or machine.is_retired:
                    return
                if on_timeout is not None and isinstance(error, OutcomeUnknown):
                    on_timeout()
                else:
                    self._ledger.blame(
                        f"a call was given up although there was no fault: {error!r}"
                    )
            else:
                seen(process, value, error)

        while not (serving := [one for one in self._machines if self._is_called(one)]):
            await self.sleep(POLL_S)
        machine = self._random.choice(serving)
        answer = await machine.attempt(make, heard)
        return answer if is_known else None

    def _is_called(self, machine: Machine) -> bool:
        """Return whether clients may call a machine. During faults they also call retired ones."""
        return machine.is_serving and not (self.is_peace and machine.is_retired)


class Seed:
    """One seed of this level, from drawing its faults to its verdict."""

    members = MEMBERS

    def __init__(self, seed: int, options: Options) -> None:
        self.seed = seed
        self.options = options
        weather = self.weather = draw_weather(
            stream(seed, "weather"), options.without, self.members
        )
        is_on_files = options.workload == "files"
        weather.chances.update(file_chances(seed, options.without, is_on_files=is_on_files))
        level = options.format_level
        group = self.group = SimCluster(
            seed,
            [replace(one, keys=options.keys, format_level=level) for one in weather.settings],
            delay_us=weather.delay_us,
            stall=weather.stall,
            events_max=options.events_max,
            is_on_files=is_on_files,
            make_workflows=self.make_workflows,
        )
        self.world = group.world
        if weather.corrupt:
            group.network.noise = BitFlipInjector(
                stream(seed, "noise"), weather.corrupt, self.world.marks.hit, group.ledger.blame
            )
        # Less than the minute that a workflow may ask for: that would take ten times as long.
        group.registry.newest("perform").retention_s = weather.retention_s
        timing = draw_timing(stream(seed, "timing"))
        for machine in group.machines:
            machine.kept_batches, machine.timing = weather.kept_batches, timing
        group.service.starvation = draw_starvation(
            stream(seed, "starvation"), options.without, timing, group.ledger.blame
        )
        self.turmoil = TimedFaults(stream(seed, "turmoil"), weather, group)
        without, oftener = options.without, WORKLOADS[options.workload]
        self.mishaps = OperatorErrors(
            stream(seed, "mishaps"), without, oftener, group, weather.sick
        )
        self.growth = draw_growth(stream(seed, "growth"), without, oftener, weather, group)
        self.callers = Callers(group.machines, group.ledger, seed)
        self.clients = self.make_clients()

    def make_workflows(self, service: Service, ledger: Ledger) -> list[Workflow[Any, Any]]:
        """Return the application's workflows. Another workload overrides this and the next two."""
        return workflows(service)

    def check_workload(self) -> None:
        """Check the finished seed. The clients of this workload have checked each reply already."""

    def make_clients(self) -> list[Client]:
        """Return the clients."""
        random = stream(self.seed, "clients")
        ids = [f"order-{number}" for number in range(random.choice([3, 5, 12]))]
        author = ProgramGenerator(random, ids, has_big=self.weather.has_big, long_ms=LONG_MS)
        world: Any = self.callers
        return [
            Client(
                world,
                self.group.ledger,
                self.group.registry.newest("perform"),
                author,
                stream(self.seed, f"client {number}"),
                ids,
            )
            for number in range(random.randint(1, self.options.clients_max))
        ]

    async def story(self) -> None:
        """Inject faults, then let all work finish. Repeat once if a machine was kept down."""
        sick, away_s = self.group.machines[self.weather.sick], self.weather.away_s
        if away_s is not None:
            self.world.scheduler.after(round(away_s * 1e6), sick.leave)
        await self._storm("first", CALLS, FAULTS_S)
        if away_s is not None and not sick.is_retired:  # Else nobody has missed it.
            self.world.marks.hit("end:without-one")
            sick.begin()
            await self._storm("second", RETURN_CALLS, RETURN_S)

    async def _storm(self, name: str, calls: int, time_s: float) -> None:
        weather = self.weather
        self._set_peace(False)
        work = [asyncio.ensure_future(c.work(calls // len(self.clients))) for c in self.clients]
        if self.growth is not None:  # Such a seed has one storm.
            await self.growth.live_alone()
        for machine in self.group.machines:
            random = stream(self.seed, f"{name} plan {machine.slot}")
            machine.plan = RandomPlan(random, weather.chances, weather.flush_fail, deaths_max=8)
        mishaps = (self.mishaps.happen(kind, time_s) for kind in self.mishaps.kinds)
        raging = [asyncio.ensure_future(one) for one in (self.turmoil.rage(), *mishaps)]
        await self.world.sleep(time_s)
        for fault in raging:
            if not fault.cancel():
                fault.result()  # What it has raised would not be heard otherwise.
        self.turmoil.end()
        self._set_peace(True)
        self.world.trace.add(self.world.now_us, "peace")
        await self._come_to_the_end(work)

    def _set_peace(self, is_peace: bool) -> None:
        self.callers.is_peace = is_peace
        if self.group.service.starvation is not None:
            self.group.service.starvation.set_peace(is_peace)

    async def _come_to_the_end(self, work: list[asyncio.Task[None]]) -> None:
        for client in work:
            await client
        waited_s, calm = 0.0, StableViewChecker()
        while not self.group.has_settled(calm):
            if waited_s > HEALED_S:
                raise Stuck(f"work remains {HEALED_S:g} s after the last fault")
            await self.world.sleep(POLL_S)
            waited_s += POLL_S

    # ------------------------------------------------------------ the verdict

    @portable_tracebacks()
    def run(self) -> SeedOutcome:
        """Run the seed and return its outcome."""
        verdict, violations, where = SeedVerdict.CLEAN, [], []
        group = self.group
        group.begin()
        try:
            self.world.run(self.story())
            group.check()
            self.check_workload()
        except Stuck as stuck:
            if not is_cut_short(stuck, self.options.events_max, EVENTS_MAX):
                verdict, violations = SeedVerdict.STUCK, [f"{stuck}: {group.describe()}"]
        except Exception as error:
            verdict, violations = SeedVerdict.CRASHED, [f"{type(error).__name__}: {error}"]
            where += traceback.format_exception(error)[-TRACEBACK_LINES:]
        group.end()
        bugs = self.world.bugs
        if bugs:
            verdict = SeedVerdict.CRASHED
            violations += [repr(bug) for bug in bugs]
            for bug in bugs:
                if isinstance(bug, BaseException):
                    where += traceback.format_exception(bug)[-TRACEBACK_LINES:]
        if group.ledger.violations:
            verdict = SeedVerdict.VIOLATION
            violations = group.ledger.violations + violations
        return self._outcome(verdict, violations, where)

    def _outcome(
        self, verdict: SeedVerdict, violations: list[str], where: list[str]
    ) -> SeedOutcome:
        world, group, ledger = self.world, self.group, self.group.ledger
        for mark in happened(ledger):
            world.marks.hit(mark)
        counters = {
            name: count for name, count in world.marks.counts.items() if name.startswith("fault:")
        }
        counters |= {
            "lives": sum(machine.lives for machine in group.machines),
            "crashes": sum(machine.crashes for machine in group.machines),
            "late_crashes": sum(machine.late_crashes for machine in group.machines),
            "recoveries": sum(machine.recoveries for machine in group.machines),
            "workflows": len(ledger.facts.started),
            "steps": len(ledger.facts.completed),
            "decided": len(group.witness.decided),
            "reigns": ledger.reigns.count,
            "overlaps": ledger.overlaps,
            "calls": group.service.calls,
            "events": world.scheduler.events_run,
            "ms": (world.now_us - START_US) // 1000,
            "unknown": self.callers.unknown.total(),
        }
        return SeedOutcome(
            self.seed,
            verdict,
            tuple(violations),
            world.trace.hash,
            dict(sorted(counters.items())),
            world.marks.names(),
            () if verdict is SeedVerdict.CLEAN else (*world.trace.lines(), *where),
        )


def run_seed(seed: int, options: Options | None = None) -> SeedOutcome:
    """Run one seed to its verdict."""
    lived = Seed(seed, options or Options())
    outcome = lived.run()
    lived.group.dismantle()
    return outcome
