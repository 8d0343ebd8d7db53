"""The run store beside an open engine: it gets what is committed, and memory lets go of that.

Everything here is late by design. After an iteration the store is handed batches that are
written; runs that only wait are looked for in passes, some seconds apart, a few
runs at a time.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.ids import OpNumber
from fusee.base.limits import BATCH_CLOSE_BYTES
from fusee.client.search import SearchService
from fusee.engine.projection.fold import no_pause
from fusee.engine.residency.memory_budget import MemoryBudget
from fusee.io.host.environment import NeverDone, run_here
from fusee.store.applier import BatchApplier
from fusee.store.scrubber import StoreScrubber

if TYPE_CHECKING:
    import asyncio
    from collections.abc import Callable, Sequence

    from fusee.engine.core import Core
    from fusee.engine.projection.fold import StoreState
    from fusee.engine.run_state import RunState
    from fusee.io.host.environment import BackgroundJob, Environment
    from fusee.io.host.wakeup import Wake
    from fusee.log.batch import Batch
    from fusee.runtime.store_sync.backpressure import StoreBackpressure
    from fusee.runtime.store_sync.marks import MarkScheduler
    from fusee.runtime.store_sync.startup import OpenedStore

FED_BYTES_MAX = 4 * BATCH_CLOSE_BYTES
"""How much one iteration hands to the store."""
RUNS_AT_ONCE = 50
"""How many runs one callback looks at; parking one costs 0.1 ms."""


class StoreFeeder:
    """Feeds one store from one engine, on the engine's loop."""

    _timer: asyncio.TimerHandle | None = None
    _is_closed = False

    def __init__(
        self,
        core: Core,
        stored: OpenedStore,
        loop: asyncio.AbstractEventLoop,
        surroundings: Environment,
        wake: Wake,
        *,
        memory_bytes: int,
        code: Sequence[tuple[str, str]],
        read: Callable[[OpNumber, int], Sequence[Batch]],
        known_op: Callable[[], int],
        slowing: StoreBackpressure,
        on_savepoint: Callable[[OpNumber, bytes], object],
        at_mark: Callable[[StoreState], object],
        marking: MarkScheduler,
        is_ours: Callable[[], bool],
    ) -> None:
        """`known_op` is the last batch that the run table knows as committed (RS-1).

        `on_savepoint` and `at_mark` are `BatchApplier`'s, `code` is `Finder`'s.
        A fork is not `is_ours`: it must not write (DR-7).
        """
        self._core, self._is_ours = core, is_ours
        self._run_aside = run_here if stored.is_in_memory else surroundings.run_aside
        self.store = store = BatchApplier(
            stored.database,
            stored.index,
            loop=loop,
            wake=wake,
            clock=surroundings.clock,
            run_aside=self._work,
            read=read,
            on_savepoint=on_savepoint,
            on_applied=self._applied,
            at_mark=at_mark,
            pause=no_pause if stored.is_in_memory else surroundings.give_way,
            scrub=no_pause if stored.is_in_memory else _scrubbing(stored, surroundings, wake).look,
        )
        self.finding = SearchService(
            core, store, stored, self._feed_all, self._run_aside, wake, code
        )
        store.feed(stored.hand_on())
        self._fed_op = stored.recovery.op
        self._loop = loop
        self._read, self._known_op = read, known_op
        self.slowing, self._marking = slowing, marking
        self.budget = MemoryBudget(core, memory_bytes)
        self._leaving_max = min(RUNS_AT_ONCE, surroundings.turns_max)
        self.park_after_s = surroundings.park_after_s
        """How soon the next pass begins. Whoever has virtual time may have it grow."""
        self._follow, core.table.on_recalled = core.table.on_recalled, self._recalled

    def _work(self, work: Callable[[], None], name: str) -> BackgroundJob:
        return self._run_aside(work, name) if self._is_ours() else NeverDone()

    def look(self) -> None:
        """After each iteration: hand on what is committed. Cheap where nothing is."""
        known_op = self._known_op()
        if known_op > self._fed_op:
            self._feed(known_op)
            if self._timer is None:
                self._plan()
        if self.budget.begin(self.store.fed_bytes):
            self._make_room()
        self._judge()

    def _applied(self) -> None:
        """The store has more than before."""
        if self._is_closed:
            return
        self._core.table.release_finished()
        self._core.parking.release_stored()
        self._marking.look(self.store.fed_bytes, self.store.marked_bytes)
        self.slowing.acquit()
        self._judge()

    def _judge(self) -> None:
        if self._marking.is_wanted() and self.store.await_mark():
            self._marking.mark_now()
        self.slowing.judge(self.store.is_behind)

    def _feed(self, known_op: int) -> None:
        found = self._read(OpNumber(self._fed_op + 1), FED_BYTES_MAX)
        batches = [batch for batch in found if batch.op <= known_op]
        if batches:
            self.store.feed(batches)
            self._fed_op = batches[-1].op

    def _feed_all(self) -> None:
        known_op = self._known_op()
        while (before := self._fed_op) < known_op:
            self._feed(known_op)
            if self._fed_op == before:
                break  # It comes from the disk, and later; or the next engine reads it.

    # ------------------------------------------------------------ passes

    def _recalled(self, run: RunState) -> None:
        """A run is in memory again, and will not leave it unless somebody looks."""
        self._follow(run)
        self.budget.recalled(run)
        if self._timer is None and not self._is_closed:
            self._plan()

    def _plan(self) -> None:
        self._timer = self._loop.call_later(self.park_after_s, self._begin_pass)

    def _begin_pass(self) -> None:
        # The last write may have ended after the last iteration: nobody else hands it on.
        known_op = self._known_op()
        if known_op > self._fed_op:
            self._feed(known_op)
        self._core.parking.begin_pass()
        self.budget.look_again()
        self._go_on()

    def _go_on(self) -> None:
        """Look at some runs, and let the application's loop turn before the next ones."""
        if self._is_closed:
            return
        parking = self._core.parking
        if parking.look(RUNS_AT_ONCE):
            self._loop.call_soon(self._go_on)
        elif parking.wants_pass:
            self._plan()
        else:
            self._timer = None  # Until something happens.

    def _make_room(self) -> None:
        """Weigh some runs, or take some out of memory, and let the loop turn before the next."""
        if self._is_closed:
            return
        if self.budget.go_on(self._leaving_max):
            self._loop.call_soon(self._make_room)
        elif self._timer is None and self._core.parking.wants_pass:
            self._plan()

    def close(self, *, is_replaced: bool = False) -> None:
        """Hand on the rest, and make the store durable; not where another has taken its place.

        Bounded.
        """
        self._is_closed = True
        if self._timer is not None:
            self._timer.cancel()
        self._marking.close()
        self.slowing.acquit()
        self._core.table.on_recalled = self._follow
        if not is_replaced:
            self._feed_all()
        else:
            self.slowing.judge(False)  # Nobody is behind with this store any more.
        self.finding.break_off()
        self.store.close(is_replaced=is_replaced)
        if self._is_ours():
            self.finding.close()


def _scrubbing(stored: OpenedStore, surroundings: Environment, wake: Wake) -> StoreScrubber:
    """Return who looks for damage, which the reader makes known as if it had met it (RS-13)."""

    def tell(error: Exception) -> None:
        wake(lambda: stored.index.note(error))

    return StoreScrubber(
        stored.database.connection, surroundings.clock, surroundings.give_way, tell
    )
