"""The machines and processes of the workers. A worker without workflows is a client."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final, cast

from fusee.base.fleets import DEFAULT_FLEET
from fusee.runtime.backends.standalone import OpenProgress
from fusee.runtime.config import WorkerConfig
from fusee.testing.world.seeds import number
from fusee.worker.backend import WorkerBackend, worker_opener
from sim.cluster.machine import draw_crossing_us
from sim.cluster.networked_process import NetworkedProcess
from sim.store_faults import StoreWorld

if TYPE_CHECKING:
    from collections.abc import Collection

    from fusee.base.clock import Clock
    from fusee.executor.attempt import Attempt
    from fusee.io.host.wakeup import Wake
    from fusee.sdk.registry import Registry
    from sim.server.permit_checker import SharedPermitChecker
    from sim.server.sockets import WorkerNetwork

WAITS_FOR_STEP_US: Final = 300_000


class WorkerProcess(NetworkedProcess):
    """One process of a worker: the real engine on the real connector."""

    world: WorkerMachine  # type: ignore[assignment]

    def __init__(self, *args: Any) -> None:
        self._suspends_us = 0
        """The length of the suspension that waits for the next step."""
        super().__init__(*args)
        settings = WorkerConfig(name=f"worker-{self.world.slot}", plain=True)
        url = f"fusee://{','.join(self.world.servers)}"
        self.fleet = self.world.fleet
        self.engine.config = replace(
            self.engine.config, dir=url, worker=settings, fleet=self.fleet, **self.world.config
        )

    @property
    def backend(self) -> WorkerBackend:
        """The backend of the open engine."""
        return cast("WorkerBackend", self.engine.runtime.backend)

    @property
    def is_settled(self) -> bool:
        """Whether the worker is idle, and waits for no commit and no look-up."""
        if not self.is_idle or self.is_paused:
            return False
        backend, runtime = self.backend, self.engine.runtime
        is_waiting = backend.node.uncommitted or backend.index._handlers
        return not is_waiting and runtime.scheduler.takeover is None

    async def _assemble(self, clock: Clock, wake: Wake) -> Any:  # type: ignore[override]
        engine = self.engine
        opener: Any = worker_opener(
            engine.config,
            self.registry,
            engine._environment,
            OpenProgress(),
            cipher=engine._cipher,
        )
        return await opener(clock, wake)

    @property
    def may_act(self) -> bool:
        """Whether the worker believes that it may start step functions now."""
        now_ns = self.engine.runtime.environment.clock.monotonic_ns()
        return now_ns < self.backend.node.may_act_until_ns

    def _make_permit_checker(self) -> None:
        """Return nothing: the server counts the permits, and `SharedPermitChecker` checks them."""

    def watch(self, permits: SharedPermitChecker) -> None:
        """Watch the flushes, for the point "append", and the starts of steps."""
        runtime = self.engine.runtime
        flush, start = self.backend.node.flush, runtime.core.steps.start

        def watched_flush() -> bool:
            has_sent = flush()
            if has_sent:
                self.point("append")
            return has_sent

        def watched_start(task: Any) -> None:
            start(task)
            if self._suspends_us and not self.world.network.is_sound:
                self.world.marks.hit("suspend:before-step")
                self._suspend_now()

        def on_begin(attempt: Attempt) -> None:
            if attempt.task.call.options.limits and attempt.asyncio_task is None:
                permits.on_begin(self, attempt)

        runtime.runner.observe_attempts(on_begin)
        self.backend.node.flush = watched_flush  # type: ignore[method-assign]
        runtime.core.steps.start = watched_start  # type: ignore[method-assign]

    def suspend_before_step(self, time_us: int) -> None:
        """Suspend the machine when a step has been handed to the executor, or else soon.

        A sync function has then been given to a thread, which has not called it yet.
        """
        self._suspends_us = time_us
        self.world.scheduler.after(WAITS_FOR_STEP_US, self._suspend_now)

    def _suspend_now(self) -> None:
        time_us, self._suspends_us = self._suspends_us, 0
        if time_us and self.is_open and not self.world.network.is_sound:
            self.suspend(time_us)

    def suspend(self, time_us: int) -> None:
        """Stop the threads and the timers. A remote worker's part of TCP stops too."""
        self.world.trace.add(self.world.now_us, "suspended", self.world.slot, time_us)
        if self.world.slot in self.world.network.local_slots:
            self.timetable.stop(time_us)
            self.pause(0, app=True, node=False)
        else:
            super().suspend(time_us)


class WorkerMachine(StoreWorld):
    """The machine of one worker. It starts a new process whenever one ends, unless it is away."""

    process: WorkerProcess | None
    timing = None
    is_alone = is_retired = False

    def __init__(
        self, seed: int, slot: int, network: WorkerNetwork, servers: tuple[str, ...], **options: Any
    ) -> None:
        super().__init__(number(seed, f"machine {slot}"), **options)
        self.slot = slot
        self.network = network
        self.servers = servers
        self.fleet = DEFAULT_FLEET
        """The fleet of its next process."""
        self.registry: Registry | None = None
        """The code of its next process, if that differs from the deployment's."""
        self.config: dict[str, Any] = {}
        """Further settings of its next process."""
        self.is_away = False
        self.hears_of_death = 0.7
        """How often a server learns at once that a remote worker has crashed."""
        self.crashes = 0

    @property
    def is_serving(self) -> bool:
        """Whether its engine takes calls."""
        return self.process is not None and self.process.is_open

    @property
    def shards(self) -> Collection[int]:
        """The shards that its engine believes it owns."""
        return self.process.backend.index.shards if self.process and self.is_serving else ()

    def begin(self) -> None:
        """Switch it on."""
        self.is_away = False
        self._boot()

    def _boot(self) -> None:
        if not self.is_away:
            super()._boot()

    def _make_process(self, registry: Registry) -> WorkerProcess:
        return WorkerProcess(self, self.lives, registry)

    def crossing_us(self) -> int:
        """Draw how long a thread takes to reach the loop."""
        return draw_crossing_us(self.random)

    def leave_network(self) -> None:
        """The process has crashed."""
        self.crashes += not self._is_shut
        self.network.die(self.slot, is_heard=self.random.random() < self.hears_of_death)
