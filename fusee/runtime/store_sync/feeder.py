"""Pass committed batches to the run store, and release from memory what the store then has.

The store lags behind the log on purpose: it is fed at each tick of the services, not after each
commit, so it never delays a step.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
lazy import asyncio

import msgspec

from fusee.base.clock import FOREVER_NS
from fusee.base.ids import OpNumber
from fusee.base.limits import BATCH_CLOSE_BYTES
from fusee.client.journal_prefetch import JournalPrefetcher
from fusee.client.search import SearchService
from fusee.engine.projection.fold import StoreState, no_pause
from fusee.io.host.environment import BackgroundJob, Environment, FinishedJob, run_inline
from fusee.runtime.service import Service
from fusee.runtime.store_sync.backpressure import StoreBackpressure
from fusee.runtime.store_sync.eviction import EvictionScanner
from fusee.runtime.store_sync.marks import MarkScheduler
from fusee.runtime.store_sync.retention_guard import RetentionGuard
from fusee.store.applier import BatchApplier
from fusee.store.location import FileLocation
from fusee.store.rollup_check import RollupCheck
from fusee.store.scrubber import StoreScrubber
lazy from fusee.client.local import LocalDispatcher
lazy from fusee.engine.scheduler import RunScheduler
lazy from fusee.io.disk.directory import Directory
lazy from fusee.io.host.wakeup import Wake
lazy from fusee.log.full_trim import FullTrim
lazy from fusee.runtime.engine_node import EngineNode
lazy from fusee.runtime.parts import EngineParts
lazy from fusee.runtime.store_sync.compactor import Compactor
lazy from fusee.runtime.store_sync.startup import OpenedStore
lazy from fusee.runtime.store_sync.upkeep import StoreUpkeep

FED_BYTES_MAX = 4 * BATCH_CLOSE_BYTES
"""How many bytes one tick passes to the store."""


def _ignore(*_: object) -> None:
    pass


class StoreLink(msgspec.Struct, frozen=True):
    """How a feeder and its backend inform each other. A backend sets the fields that it uses."""

    known_op: Callable[[], int]
    """Returns the last committed batch that the run table reflects: the store's limit (RS-1)."""
    on_savepoint: Callable[[OpNumber, bytes], object] = _ignore
    """Called with the op and hash of a batch once the store is durable up to it."""
    on_mark: Callable[[StoreState], object] = _ignore
    """Called on any thread when the store has reached a mark of the log and was flushed."""
    on_stuck: Callable[[bool], None] = _ignore
    """Called when the store stops making progress while work waits, and when it recovers."""
    mark_bytes: int | None = None
    """After this many bytes the log is marked for a checkpoint; None makes no checkpoints."""
    is_mark_wanted: Callable[[], bool] = lambda: False
    """Returns whether another replica is waiting for a checkpoint."""
    before_compaction: Callable[[], object] = _ignore
    """Called on any thread, to release what would keep the store's old pages."""
    full_trim: FullTrim | None = None
    """Takes requests to remove all older log. None if the log has no files."""


class FeederParts(msgspec.Struct, frozen=True):
    """What the feeders of an engine's run stores use."""

    scheduler: RunScheduler
    node: EngineNode
    loop: asyncio.AbstractEventLoop
    wake_loop: Wake
    guarded: Callable[[Callable[[], None]], None]
    environment: Environment
    is_ours: Callable[[], bool]
    """Returns False in a forked child, which must not write to the store (DR-7)."""
    runnable: Sequence[tuple[str, str]]
    """The workflow versions that this engine has code for."""
    memory_bytes: int

    @classmethod
    def of(cls, parts: EngineParts) -> FeederParts:
        """Select them from the parts of an engine."""
        return cls(
            parts.scheduler,
            parts.node,
            parts.loop,
            parts.wake_loop,
            parts.pump.guarded,
            parts.environment,
            parts.is_ours,
            parts.registry.runnable,
            parts.config.memory_bytes,
        )


class RunStoreService(Service):
    """Runs a `StoreFeeder` for as long as the engine is open."""

    feeder: StoreFeeder

    def __init__(
        self,
        parts: FeederParts,
        local: LocalDispatcher,
        directory: Directory | None,
        stored: OpenedStore,
        link: StoreLink,
    ) -> None:
        self._parts = parts
        self._local = local
        self._directory = directory
        self._first = stored, link

    def start(self) -> None:
        self.feed(*self._first)
        del self._first  # Another replica's store may replace it.

    def feed(self, stored: OpenedStore, link: StoreLink) -> None:
        """Begin to feed a store, and answer lists and counts from it."""
        self.feeder = StoreFeeder(self._parts, stored, link)
        self._local.use_store(self.feeder.search, stored.index.state.group_id)

    def tick(self) -> None:
        self.feeder.tick()

    def close(self) -> None:
        """Make the store durable. If its disk hangs, the directory stays locked (RS-27)."""
        try:
            self.feeder.close()
        finally:
            directory = self._directory
            if self.feeder.store.is_writing and directory is not None:
                directory.withhold_release("a transaction of its run store has not returned")


class StoreFeeder:
    """Passes one engine's committed batches to one run store. Use it on the application's loop."""

    _is_closed = False
    _upkeep: StoreUpkeep | None = None
    _was_mark_refused = False
    """A peer has asked this backup for a checkpoint. If it begins to lead, it writes the mark."""

    def __init__(self, parts: FeederParts, stored: OpenedStore, link: StoreLink) -> None:
        core, loop, node = parts.scheduler.core, parts.loop, parts.node
        environment, wake = parts.environment, parts.wake_loop
        self._core, self._read, self._known_op = core, node.read, link.known_op
        self.stored = stored
        self._is_ours = parts.is_ours
        self._loop, self._wake, self._link = loop, wake, link
        self.backpressure = StoreBackpressure(loop, node.slow, link.on_stuck, self._may_stand)
        self.retention = RetentionGuard(core, node, stored.index, environment.clock.monotonic_ns)
        self._marks = MarkScheduler(
            node, stored.index, self.retention, loop, link.mark_bytes, link.is_mark_wanted
        )
        self._start_short_job = run_inline if stored.is_in_memory else environment.start_short_job
        scrubber, self._rollup_check = _checks(stored, environment, wake)
        self.store = store = BatchApplier(
            stored.database,
            stored.index,
            loop=loop,
            wake=wake,
            clock=environment.clock,
            start_short_job=self._work,
            read=node.read,
            on_savepoint=link.on_savepoint,
            on_applied=self._on_applied,
            at_mark=link.on_mark,
            pacer=None if stored.is_in_memory else environment.pacer,
            place=stored.place,
            scrub=no_pause if stored.is_in_memory else scrubber.step,
        )
        self.search = SearchService(
            core,
            store,
            stored,
            self._feed_for_search,
            self._start_short_job,
            wake,
            parts.runnable,
        )
        self._prefetcher = JournalPrefetcher(
            core, stored.index, stored.place, self._start_short_job, wake
        )
        core.background.use_prefetcher(self._prefetcher)
        store.feed(stored.pop_tail())
        self._fed_op = stored.recovery.op
        self.eviction = EvictionScanner(
            parts.scheduler, loop, environment, parts.memory_bytes, self._feed_some, parts.guarded
        )

    def _work(self, work: Callable[[], None], name: str) -> BackgroundJob:
        return self._start_short_job(work, name) if self._is_ours() else FinishedJob()

    @property
    def upkeep(self) -> StoreUpkeep | None:
        """Measures and compacts the store, and trims the log. None if they have no files."""
        place, link = self.stored.place, self._link
        if self._upkeep is None and isinstance(place, FileLocation) and link.full_trim is not None:
            index = self.stored.index
            compactor = Compactor(
                self.store,
                self.stored.database,
                place,
                loop=self._loop,
                prepare=link.before_compaction,
                on_damage=lambda error: self._wake(lambda: index.note(error)),
            )
            self._upkeep = StoreUpkeep(
                compactor, place, index, link.full_trim, self._marks.mark_now
            )
        return self._upkeep

    def _may_stand(self) -> bool:
        """Return whether a compaction has the store, and no other replica should take over."""
        leads_others = 0 < self._core.log.may_act_until_ns < FOREVER_NS
        is_rewriting = self._upkeep is not None and self._upkeep.compactor.is_rewriting
        return is_rewriting and not leads_others

    def tick(self) -> None:
        """Feed newly committed batches to the store. This is cheap if there are none."""
        if self._feed_some():
            self.eviction.schedule()
        self.eviction.check_budget(self.store.fed_bytes)
        self._check_lag()

    def _on_applied(self) -> None:
        """The store has committed a transaction."""
        if self._is_closed:
            return
        self.eviction.release_stored()
        self._marks.on_store_changed(self.store.fed_bytes, self.store.marked_bytes)
        self.backpressure.clear_stuck()
        self._check_lag()

    def _check_lag(self) -> None:
        if self._marks.is_wanted() and (self.store.await_mark() or self._was_mark_refused):
            self._was_mark_refused = not self._marks.mark_now()
        self.backpressure.update(self.store.is_behind)

    def _feed_some(self) -> bool:
        """Feed the next batches; return whether the store was behind the run table."""
        known_op = self._known_op()
        if known_op <= self._fed_op:
            return False
        self._feed(known_op)
        return True

    def _feed(self, known_op: int) -> None:
        found = self._read(OpNumber(self._fed_op + 1), FED_BYTES_MAX)
        batches = [batch for batch in found if batch.op <= known_op]
        if batches:
            self.store.feed(batches)
            self._fed_op = batches[-1].op

    def _feed_for_search(self) -> None:
        if self._fed_op < self._known_op() and not self._is_closed:
            self.eviction.schedule()  # The next tick will find nothing to feed.
        self._feed_all()

    def _feed_all(self) -> None:
        known_op = self._known_op()
        while (before := self._fed_op) < known_op:
            self._feed(known_op)
            if self._fed_op == before:
                break  # The rest must be read from disk: later, or by the next engine.

    def close(self, *, is_replaced: bool = False) -> None:
        """Feed the remaining batches and make the store durable, in a bounded time.

        With `is_replaced`, another replica's store takes its place, so it is only closed.
        """
        self._is_closed = True
        self.eviction.close()
        self._marks.close()
        if self._upkeep is not None and self._is_ours():
            self._upkeep.compactor.close()
        self.backpressure.clear_stuck()
        if not is_replaced:
            self._feed_all()
        else:
            self.backpressure.update(False)  # This store's lag no longer matters.
        self.search.interrupt()
        self._rollup_check.close()
        self.store.close(is_replaced=is_replaced)
        if self._is_ours():
            self._prefetcher.close()
            self.search.close()


def _checks(
    stored: OpenedStore, environment: Environment, wake: Wake
) -> tuple[StoreScrubber, RollupCheck]:
    """Return checks that report damage as if the store's reader had found it (RS-13)."""

    def report(error: Exception) -> None:
        wake(lambda: stored.index.note(error))

    database, pause = stored.database, environment.pacer.pause
    rollups = RollupCheck(database, stored.place, environment.start_long_job, pause, report)
    scrubber = StoreScrubber(database.connection, environment.clock, pause, report, rollups.start)
    return scrubber, rollups
