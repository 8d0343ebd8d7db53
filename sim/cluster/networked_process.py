"""A process with sockets and its own clocks, which can be paused or suspended."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from msgspec.structs import replace

from fusee.testing.world.threads import SimThreads
from sim.cluster.clocks import MachineClock
from sim.cluster.loops import ThreadLoop
from sim.cluster.uptime import Uptime
from sim.store_faults import StoreProcess

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.io.host.environment import Environment
    from fusee.io.host.wakeup import Wake
    from sim.cluster.machine import Machine
    from sim.cluster.sockets import Network
    from sim.cluster.suspension import Suspension


class NetworkedProcess(StoreProcess):
    """The process of a replica, a server or a worker. Only a replica has a `node_loop`."""

    world: Machine
    timetable: Uptime

    def __init__(self, *args: Any) -> None:
        self.node_loop: ThreadLoop | None = None
        self.suspension: Suspension | None = None
        """One that waits for its moment."""
        self._computes_us = 0
        """How long the sync function takes that is being called."""
        super().__init__(*args)

    def _environment(self) -> Environment:
        world = self.world
        return replace(super()._environment(), clock=MachineClock(world), timing=world.timing)

    def _make_threads(self, threads_max: int, wake: Wake) -> SimThreads:
        self._threads = SimThreads(self.timetable, self._thread_delay_us, threads_max, wake)
        return self._threads

    def _thread_delay_us(self) -> int:
        """Draw the time to a thread's next event; after a function has run, that is its report."""
        computes_us, self._computes_us = self._computes_us, 0
        return computes_us + self.random.randrange(1, 400)

    def _make_timetable(self) -> Uptime:
        return Uptime(self.world.scheduler)

    def _make_loop(self) -> ThreadLoop:
        return self._thread_loop(ThreadLoop, self._iterated, self.world.network)

    def _thread_loop(
        self, kind: type[ThreadLoop], on_iterated: Callable[[], None], network: Network
    ) -> ThreadLoop:
        world = self.world
        return kind(
            network,
            world.slot,
            self._on_error,
            on_iterated,
            delay_us=world.crossing_us,
            timetable=self.timetable,
        )

    def pause(self, time_us: int, *, app: bool, node: bool) -> None:
        """Let one of the two threads stand still, or both."""
        until_us = max(self.world.now_us + time_us, self.timetable.wakes_us)
        if app:
            self.loop.paused_until_us = until_us  # type: ignore[attr-defined]
        if node and self.node_loop is not None:
            self.node_loop.paused_until_us = until_us

    def compute(self, time_us: int, *, holds_lock: bool) -> None:
        """Let the sync function that is being called take a while, and starve the node so long."""
        self._computes_us = time_us
        self.pause(time_us, app=holds_lock, node=True)

    def suspend(self, time_us: int) -> None:
        """Let the whole machine stand still: threads, timers, writes, and its part of TCP."""
        self.timetable.stop(time_us)
        self.pause(0, app=True, node=True)
        self.world.network.suspend(self.world.slot, self.timetable.wakes_us)

    @property
    def is_paused(self) -> bool:
        """Whether one of them still does."""
        loops = (self.loop, self.node_loop or self.loop)
        return any(loop.paused_until_us > self.world.now_us for loop in loops)

    def die(self) -> None:
        """End at once; the others may hear of it."""
        if self.is_alive:
            if self.node_loop is not None:
                self.node_loop.halt()
            self.world.leave_network()
            super().die()

    def tear_down(self) -> None:
        """Take apart what is left of both threads, and of their sockets."""
        super().tear_down()
        self.world.network.die(self.world.slot, is_heard=True)
        if self.node_loop is not None:
            with self.world.unwinding():
                self.node_loop.discard()
