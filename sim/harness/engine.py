"""A harness of one application and its disk, with scripted crashes.

    play.app(Checkout())
    play.at(record="Scheduled").crash("landed")
    play.live()         run a process, which crashes at that write
    play.finish()       run a process without faults: all work must finish

It uses the world of the full level, in virtual time. `Client` records every output of the engine in
a ledger. The records that an output depends on must be durable at that moment, and on every later
disk.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any, Protocol

from fusee.base.errors import AcknowledgedDataLost, DirectoryRefused
from fusee.base.limits import MEMORY_BYTES
from fusee.engine.runs.run_state import RunState
from fusee.log.segment import SegmentSizes
from fusee.sdk.registry import Registry
from fusee.testing.world.device import SimDevice
from fusee.testing.world.outcome import Stuck
from fusee.testing.world.world import SMALL, Settings, World, WorldWatcher
from sim.checkers.facts import Facts, batch_of, facts_of
from sim.checkers.ledger import Ledger
from sim.checkers.stale_timers import leftover_timers
from sim.checkers.unread_signals import misread_signals
from sim.checkers.views import ViewChecker
from sim.checkers.wakeups import lost_wakeups
from sim.harness.apps import Client, Service
from sim.harness.script import Moment
from sim.harness.script_device import ScriptDevice
from sim.scenarios import ScenarioFailed

if TYPE_CHECKING:
    from collections.abc import Iterable

    from fusee.embed.engine import Engine
    from fusee.sdk.workflow import Workflow
    from fusee.testing.world.disk import Disk
    from fusee.testing.world.process import Process

TINY = SegmentSizes(first_bytes=32 * 1024, next_bytes=32 * 1024)
LARGE = SegmentSizes(first_bytes=8 << 20, next_bytes=8 << 20)
_FAST_NS, _SLOW_NS = 80_000, 3_000_000


class App(Protocol):
    """An application: its workflows, and what its clients do in each process."""

    def workflows(self, service: Service) -> Iterable[Workflow[Any, Any]]:
        """Return the workflows; their steps call the service."""
        ...

    async def drive(self, client: Client) -> None:
        """Make the client calls of one process. They are repeated after each restart."""
        ...


class EngineHarness(WorldWatcher):
    """Runs one application in successive processes."""

    def __init__(self) -> None:
        self.ledger = Ledger()
        self.service = Service(self.ledger)
        self.world: World
        self.device: ScriptDevice
        """The disk as the present process sees it, or the last one saw it."""
        self._app: App
        self._planned: list[Moment] = []
        self._moments: list[Moment] = []
        self._views = ViewChecker()
        self._calls_before = 0
        self._ended: asyncio.Future[Process] | None = None

    # ------------------------------------------------------------ what the script says

    def app(
        self,
        app: App,
        *,
        is_slow: bool = False,
        sizes: SegmentSizes = SMALL,
        park_after_s: float = 5.0,
        caches_code: bool = False,
        memory_bytes: int = MEMORY_BYTES,
        keys: tuple[bytes, ...] = (),
    ) -> None:
        """Set the application. A slow disk lets more happen between append and commit."""
        self._app = app
        registry = Registry(app.workflows(self.service))
        settings = Settings(
            sizes=sizes,
            flush_ns=_SLOW_NS if is_slow else _FAST_NS,
            restart_us_max=1_000_000,
            park_after_s=park_after_s,
            caches_code=caches_code,
            memory_bytes=memory_bytes,
            keys=keys,
        )
        self.world = World(1, lambda: registry, settings=settings, watcher=self)

    @property
    def disk(self) -> Disk:
        """The simulated disk, which survives crashes."""
        return self.world.disk

    def at(
        self,
        *,
        call: int = 0,
        record: str = "",
        position: int = 0,
        of: str = "",
        makes: str = "",
        nth: int = 1,
    ) -> Moment:
        """Return a disk call of the next process, on which the scenario then plans a fault."""
        moment = Moment(call, record, position, of, makes, nth)
        self._planned.append(moment)
        self._moments.append(moment)
        return moment

    def sleep(self, time_s: float) -> None:
        """Advance the time while no process is running."""
        self.world.scheduler.spend(round(time_s * 1e6))

    def live(self) -> bool:
        """Run a process until it crashes or its clients finish. Return whether they finished.

        If the process cannot open the directory, its error is raised.
        """
        try:
            return self.world.run(self._live())
        except Stuck as stuck:
            self._blame_held()
            self.ledger.blame(f"stuck: {stuck}")
            raise ScenarioFailed("\n  ".join(self.ledger.violations)) from stuck

    def finish(self) -> None:
        """Run a process without faults, and check that all work has finished."""
        if not self.live():
            self.ledger.blame("the clients do not finish, even without faults")
        facts = self._facts()
        if facts is not None:
            self.ledger.check(facts)

    def check(self) -> None:
        """Raise `ScenarioFailed` if a guarantee was broken or a planned fault never occurred."""
        self.world.abandon()
        for bug in self.world.bugs:
            self.ledger.blame(f"unexpected exception: {bug!r}")
        if self.ledger.violations:
            raise ScenarioFailed("\n  ".join(dict.fromkeys(self.ledger.violations)))
        missed = [str(moment) for moment in self._moments if not moment.has_come]
        if missed:
            raise ScenarioFailed(f"the moment never came: {', '.join(missed)}")

    # ------------------------------------------------------------ one life

    async def _live(self) -> bool:
        ended = self._ended = self.world.outside.create_future()
        driving = asyncio.ensure_future(self.world.attempt(self._drive, _unseen))
        await asyncio.wait((driving, ended), return_when=asyncio.FIRST_COMPLETED)
        if not driving.done():
            await self.world.sleep(0.001)  # Whoever waits for an answer hears that the line broke.
        if not driving.done():
            driving.cancel()
        elif (answer := driving.result()) is not None:
            if answer[1] is not None:
                raise answer[1]
            if not ended.done() and self.world.process is not None:
                self.world.process.close()
            await ended
            return True
        process = await ended
        if process.refusal is not None:
            raise process.refusal
        return False

    def _drive(self, engine: Engine) -> Any:
        return self._app.drive(Client(self, engine, self.ledger))

    # ------------------------------------------------------------ WorldWatcher

    def on_boot(self, process: Process) -> None:
        """Install the planned faults in a new process, and check the ledger against the disk."""
        moments, self._planned = self._planned, []
        self.device = process.device = ScriptDevice(process, moments)
        self.ledger.life = process.number
        self._views.begin_life()
        self._calls_before = len(self.service.calls)
        facts = self._facts()
        if facts is not None:
            self.ledger.check(facts)

    def on_durable(self, process: Process, file: str, offset: int, data: bytes) -> None:
        """Add a batch that has become durable to the ledger."""
        batch = batch_of(file, offset, data)
        if batch is not None:
            self.ledger.facts.add(batch)
            if wrong := self._views.note(batch.view):
                self.ledger.blame(wrong)

    def on_end(self, process: Process) -> None:
        """Check how a process has ended."""
        is_orderly = process.refusal is None and not self.device.is_off
        stopped = process.engine.stopped
        is_faulty = any(moment.deed != "crash" and moment.has_come for moment in self._moments)
        if is_orderly and stopped is None:
            self._closed_well(process.engine)
        elif is_orderly and not is_faulty:
            self.ledger.blame(f"the engine stopped: {stopped!r}")
        if self._ended is not None and not self._ended.done():
            self._ended.set_result(process)

    def _facts(self) -> Facts | None:
        try:
            return facts_of(SimDevice(self.disk.clone()))
        except AcknowledgedDataLost, DirectoryRefused:
            return None  # It is damaged: then the opening has to say so.

    def _closed_well(self, engine: Engine) -> None:
        """Check that the outcome of every finished step was recorded before a clean shutdown."""
        facts, runtime = self.ledger.facts, engine.runtime
        cut_off = {attempt.key for attempt in runtime.runner.running}
        for call in self.service.calls[self._calls_before :]:
            known = call.key in facts.completed or (
                facts.attempts_failed.get(call.key, 0) >= call.attempt
            )
            if not known and call.key in facts.scheduled and call.key not in cut_off:
                self.ledger.blame(f"step {call.key} ended before an orderly close, unrecorded")

    def on_idle(self, process: Process) -> None:
        """Check an idle process for lost wake-ups, leftover timers and misread signals."""
        core = process.engine.runtime.core
        for text in (*lost_wakeups(core), *leftover_timers(core), *misread_signals(core).wrong):
            self.ledger.blame(text)

    def _blame_held(self) -> None:
        process = self.world.process
        if process is None or not process.is_open:
            return
        for run in process.engine.runtime.core.table.all():
            if isinstance(run, RunState) and run.held is not None:
                self.ledger.blame(f"run {run.key} is held: {run.held.text.splitlines()[0]}")


def _unseen(process: Process, value: object, error: BaseException | None) -> None:
    """Ignore an answer, because the clients check their answers themselves."""
