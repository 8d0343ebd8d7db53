"""Observe the processes of a seed: track the durable records, and run the checkers."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, Final

from fusee.base.errors import AcknowledgedDataLost, DirectoryRefused
from fusee.base.limits import BATCH_CLOSE_BYTES
from fusee.log.segment import segment_number
from fusee.testing.world.device import SimDevice
from fusee.testing.world.fault_plan import RandomPlan
from fusee.testing.world.world import World, WorldWatcher
from sim.checkers.facts import Facts, batch_of, facts_of
from sim.checkers.messages import torn_messages
from sim.checkers.orderly_close import unrecorded
from sim.checkers.rebuilt_state import compare, compare_runs, table_of
from sim.checkers.recovery_oracle import forecast
from sim.checkers.reopen_result import check_refused
from sim.checkers.stale_timers import leftover_timers
from sim.checkers.unread_signals import misread_signals
from sim.checkers.views import ViewChecker
from sim.checkers.wakeups import lost_wakeups
from sim.clocks import set_clock
from sim.full.submitted_writes import SubmittedWrites

if TYPE_CHECKING:
    from random import Random

    from fusee.engine.runs.run_table import RunTable
    from fusee.log.batch import Batch
    from fusee.testing.world.process import Process
    from sim.checkers.comparison import Comparison
    from sim.checkers.ledger import Ledger
    from sim.full.fault_plan import EngineFaults
    from sim.full.service import LoggingService
    from sim.full.stores import StoreFaultInjector

DOOMED: Final = 0.5
"""How often a process dies between a large batch and the next one."""
EVICTED_AT_WORK: Final = 0.01
"""How often runs leave memory while others wait for their turn."""
LATE_BATCHES: Final = 30
"""A crash behind so many has runs of all kinds to lose."""
STALLS_US: Final = (2_000, 300_000, 3_000_000)
REBUILT: Final = 0.001
"""How often an idle engine is held against the whole log, besides at each opening and the end."""
CLOCK_STEPS: Final = 0.002
"""How often the clock is set under an idle process."""


def is_settled(process: Process) -> bool:
    """Tell whether a process is idle, and knows nothing that its log does not."""
    return process.is_idle and not process.engine.runtime.backend.node.uncommitted


class EngineObserver(WorldWatcher):
    """Keeps the ledger's facts current, and runs the checkers that inspect the process."""

    def __init__(
        self, ledger: Ledger, service: LoggingService, weather: EngineFaults, random: Random
    ) -> None:
        self._ledger = ledger
        self._service = service
        self._weather = weather
        self._views = ViewChecker()
        self._random = random
        self.world: World
        self.store_trouble: StoreFaultInjector
        self.counters: Counter[str] = Counter()
        self._handed = SubmittedWrites()
        self._is_read = False
        """Whether the ledger has what the segments hold: nothing has touched them since."""
        self._is_replayed = False
        """Whether the present life has been idle, with its runs loaded."""
        self._newest_frame = ("", 0)
        self._written: dict[int, Batch] = {}
        """By op, what has become durable last: a log may let go of it."""
        self._damaged: set[tuple[int, int]] = set()
        """File and unit of what was damaged at rest; what a crash leaves is garbage."""
        self._met: set[tuple[int, int]] = set()
        self._seen_us = 0
        """The last time of the machine that a process has seen."""
        self._is_blind = False
        """Whether the present life began on a disk that cannot be read as a whole."""
        self._is_sealed = True
        """Whether nothing but a seal follows the newest batch of this life."""

    def on_boot(self, process: Process) -> None:
        """Damage what the last life left, if the weather says so; then read what is there."""
        self._views.begin_life()
        self._service.ended.clear()
        self._service.raising.clear()
        self._is_sealed = True
        self._is_replayed = self._handed.has_frame = False
        process.device.watcher = self._handed
        self._ledger.life = process.number
        self.store_trouble.on_boot()
        if self.world.lives > 1 and self._random.random() < self._weather.damage:
            self._damage()
        if not self._is_read:
            self._read()
        if self._weather.clock_us and self._random.random() < 0.3:
            self._set_clock()

    def _read(self) -> None:
        """Hold what the disk knows against all that was promised."""
        world, ledger = self.world, self._ledger
        facts = self.readable_facts()
        self._is_read = facts is not None
        self._is_blind = facts is None and world.lives > 1
        if facts is not None:
            ledger.check(facts)
            for text in torn_messages(facts):
                ledger.blame(text)
        elif world.lives == 1:
            ledger.facts = Facts()

    def on_open(self, process: Process) -> None:
        """Hold what has been recovered against the whole log."""
        for text in self.store_trouble.on_open():
            self._ledger.blame(text)
        if self._is_blind:
            # Damage that did not keep the engine from opening lies where it need not read (RS-12).
            self.world.marks.hit("opened-behind-damage")
            # Not what a crash has garbled: a batch would be back that this life has given up.
            self._mend(self._damaged)
            self._read()
            assert not self._is_blind, "a disk without rot can be read"
        table = process.engine.runtime.core.table
        self._note("recovered", compare_runs(table, self._rebuilt(), has_opened=True))

    def compare(self, process: Process) -> None:
        """Hold a process against the whole log. It is idle, and all that it has is committed."""
        core = process.engine.runtime.core
        self._note("rebuilt", compare(core.table, self._rebuilt()))
        self._note("unread", misread_signals(core))

    def _rebuilt(self) -> RunTable:
        self.counters["rebuilds"] += 1
        return table_of(self._written[op] for op in range(1, self._ledger.facts.batch_count + 1))

    def _note(self, check: str, compared: Comparison) -> None:
        if compared.count:
            self.world.marks.hit(f"check:{check}")
        for text in compared.wrong:
            self._ledger.blame(text)

    def _set_clock(self) -> None:
        set_clock(self.world, self._random, self._weather.clock_us, self._seen_us)

    def _damage(self) -> None:
        """Let a few units rot: in their places, or unreadable. The next opening must see it.

        Never in the newest durable frame: nothing later tells it from a write that was cut
        off, and one disk alone cannot keep what it holds in one place only.
        """
        random, disk = self._random, self.world.disk
        newest, end = self._newest_frame
        segments = [
            name for name in disk.names if segment_number(name) is not None and name <= newest
        ]
        if not segments:
            return
        self._is_read = False
        for _ in range(random.randint(1, 2)):
            name = random.choice(sorted(segments))
            units = (end if name == newest else len(disk.names[name].image)) // 512
            unit = random.randrange(min(units, 200))
            if random.random() < 0.5:
                disk.flip_bit(name, unit * 512 + random.randrange(512), random.randrange(8))
            else:
                disk.make_unreadable(name, unit)
            place = (disk.names[name].number, unit)
            self._damaged.add(place)
            self._met.discard(place)

    def on_damage_read(self, process: Process, file: int, unit: int) -> None:
        """Note that damage was met, and not only done."""
        if (file, unit) in self._met:
            return
        self._met.add((file, unit))
        kind = "damage" if (file, unit) in self._damaged else "garbage"
        self.world.marks.hit(f"fault:{kind}")

    def on_durable(self, process: Process, file: str, offset: int, data: bytes) -> None:
        """Learn what has become durable."""
        is_frame = segment_number(file) is not None
        batch = batch_of(file, offset, data)
        if is_frame:
            self._newest_frame = (file, offset)
            self._is_sealed = batch is None
        if batch is not None:
            self._written[batch.op] = batch
            self._ledger.facts.add(batch)
            if wrong := self._views.note(batch.view):
                self._ledger.blame(wrong)
            self.counters["batches"] += 1
            self._maybe_doom(len(data))

    def _maybe_doom(self, size_bytes: int) -> None:
        """Let the process die before the next write, now and then, if this batch was a full one.

        What did not fit comes next; it must not be the other half of something.
        """
        plan = self.world.plan
        if size_bytes < BATCH_CLOSE_BYTES // 2 or not isinstance(plan, RandomPlan):
            return
        if self._weather.chances and self._random.random() < DOOMED:
            plan.doomed = "before-write"

    def on_iterated(self, process: Process) -> None:
        """Let the application keep its loop: timers, calls and outcomes then come all at once."""
        stall, random = self._weather.stall, self._random
        if stall and process.loop.has_ready and random.random() < stall:
            self.world.marks.hit("fault:stall")
            longest_us = random.choice(STALLS_US)
            process.loop.paused_until_us = self.world.now_us + random.randrange(longest_us)

    def on_turned(self, process: Process) -> None:
        """Let runs leave memory in the middle of things: what waits for its turn must be kept."""
        if self._weather.evict and self._random.random() < EVICTED_AT_WORK:
            self.world.marks.hit("fault:evict-at-work")
            process.evict(lambda _: self._random.random() < 0.5)

    def on_idle(self, process: Process) -> None:
        """Look into the process while nothing moves."""
        core = process.engine.runtime.core
        if core.table.open_count > len(core.table.open_runs()):
            self.world.marks.hit("run:only-stored")
        if process.engine.runtime.feeder.backpressure.is_slowed:  # type: ignore[union-attr]
            self.world.marks.hit("store:slowed")
        random = self._random
        for text in (*lost_wakeups(core), *leftover_timers(core)):
            self._ledger.blame(text)
        if not self._is_replayed:
            self._is_replayed = True
            self._note("unread", misread_signals(core))
        if random.random() < REBUILT and is_settled(process):
            self.compare(process)
        if self._weather.clock_us and random.random() < CLOCK_STEPS:
            self.world.marks.hit("fault:clock-at-work")
            self._seen_us = self.world.wall_us()
            self._set_clock()
        if random.random() < self._weather.evict:
            self.world.marks.hit("fault:evict")
            process.evict()

    def on_end(self, process: Process) -> None:
        """Ask how the life ended: in order, or by refusing to open."""
        self._seen_us = self.world.wall_us()
        if process.has_opened or self._handed.has_frame:
            self._is_read = False
        is_late = self._ledger.facts.batch_count >= LATE_BATCHES
        self.counters["late_crashes"] += is_late and process.device.is_off
        log = process.engine.runtime.backend.log if process.has_opened else None
        if log is not None and log.superblock.base.op:
            self.world.marks.hit("log:let-go")
        for text in self.store_trouble.on_end(process):  # type: ignore[arg-type]
            self._ledger.blame(text)
        refusal = process.refusal
        if refusal is not None:
            self._refused(process, refusal)
        elif process.was_closed:
            self.counters["closings"] += 1
            for text in unrecorded(self._ledger.facts, self._service.ended):
                self._ledger.blame(text)
            has_place = log is None or log.has_place_for_seal
            if not self._is_sealed and has_place:
                self._ledger.blame("an orderly close left no seal behind the last batch")

    def _refused(self, process: Process, refusal: BaseException) -> None:
        """Refusing must have a cause, and mending the cause must mend it."""
        disk = self.world.disk
        self.world.marks.hit("refused-to-open")
        self.counters["refusals_to_open"] += 1
        if process.may_end_by(refusal) or self.store_trouble.mends(refusal):
            process.refusal = None
            return
        if not disk.has_damage():
            self._ledger.blame(f"opening refused a sound disk: {refusal}")
            return
        for text in check_refused(forecast(disk, self._handed), refusal):
            self._ledger.blame(text)
        self._weather.damage = 0.0
        self._mend()
        process.refusal = None

    def _mend(self, only: set[tuple[int, int]] | None = None) -> None:
        self.world.disk.heal(only)
        self._is_read = False
        self._damaged.clear()
        self._met.clear()

    def readable_facts(self) -> Facts | None:
        """Return what the disk knows, None where it is damaged or holds nothing yet."""
        try:
            return facts_of(SimDevice(self.world.disk), self._written)
        except AcknowledgedDataLost, DirectoryRefused, OSError:
            return None  # It is damaged: then the opening has to say so.
