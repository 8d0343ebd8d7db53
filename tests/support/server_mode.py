"""What `pytest --server` changes: each engine of a test becomes a worker with a server of its own.

The server runs on the test's event loop and has the engine's directory. It closes with the engine,
so a test that reopens a directory also restarts the server.
"""

from __future__ import annotations

import math
import shutil
import tempfile
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from functools import partial
from itertools import groupby
from operator import itemgetter
from pathlib import Path
from typing import Any

import pytest
from msgspec import UNSET
from msgspec.structs import replace

from fusee import EngineError, KeyMissing
from fusee.embed.engine import Engine
from fusee.engine.runs.run_table import QUEUES_ID
from fusee.io.host.environment import Environment
from fusee.runtime.backends.standalone import OpenProgress
from fusee.runtime.config import EngineConfig
from fusee.sdk.registry import Registry
from fusee.server import Server
from fusee.wire.worker_messages import Append
from fusee.worker.backend import open_worker_backend
from tests.support import memory_worlds
from tests.support.fakes.pipes import Pipes
from tests.support.memory_worlds import Log, ManualClock, World, groups_of
from tests.support.waiting import until

LEASE_S = 600.0
"""No pause of the machine ends a session."""
MANUAL_LEASE_S = 200 * 365 * 86_400.0
"""Nor does a test that moves its clock."""
_IN_ONE_BATCH = "expects a child to start in the batch that starts its parent"
STANDALONE_ONLY = {
    "test_an_outcome_that_is_recorded_and_not_seen_is_the_only_one_of_its_step": "takes turns",
    "test_a_signal_that_comes_before_the_older_ones_have_moved_is_read_after_them": "uses Core",
    "test_a_thousand_continuations_cost_what_the_last_one_costs": "reads the run table",
    "test_a_handle_does_not_ask_for_each_deleted_run_behind_its_own": "counts reads of the store",
    "test_a_message_to_another_run_joins_the_senders_atomic_group": "expects one ticket (SV-10)",
    "test_finished_runs_leave_no_task_future_or_timer": "counts the cancelled timeouts of calls",
    "test_the_losers_signal_stays_readable": "calls without a pause, so its clock never moves",
    "test_a_forgetting_loop_has_a_run_replayed_after_every_operation": "counts evictions",
    "test_a_write_has_about_one_page_however_many_keys_are_recorded": "reads the server's records",
    "test_an_engine_refuses_a_child_that_is_not_registered": "a worker's child waits (SV-19)",
    "test_a_description_names_the_parent_and_the_children": _IN_ONE_BATCH,
    "test_a_failure_that_a_parent_receives_is_not_logged_as_unobserved": _IN_ONE_BATCH,
}
"""By name, the tests that look at something which only a standalone engine has."""
_open_engine = Engine.open


def install() -> None:
    """Make `Engine.open` and `memory_worlds.opened` return workers."""
    Engine.open = staticmethod(open_with_server)
    memory_worlds.open_world = open_served_world


def wrong_key_refused() -> pytest.RaisesExc[Exception]:
    """Expect the error of an engine with the wrong key. A worker gets it as it connects."""
    if Engine.open is open_with_server:
        return pytest.raises(EngineError, match="refuses: this directory is encrypted with key")
    return pytest.raises(KeyMissing)


def skip_standalone_tests(items: Sequence[pytest.Item]) -> None:
    for item in items:
        if (why := STANDALONE_ONLY.get(item.name.partition("[")[0])) is not None:
            item.add_marker(pytest.mark.skip(reason=f"--server: the test {why}"))


# ---------------------------------------------------------------- Engine.open


class EngineWithServer(Engine):
    """A worker that opens its server before itself, and closes it afterwards."""

    server: Server

    async def __aenter__(self) -> Any:
        if self._state.runtime is not None:
            return await super().__aenter__()
        self.server.socket.parent.mkdir(mode=0o700, exist_ok=True)
        try:
            await self.server.__aenter__()
            await super().__aenter__()
        except BaseException:
            await self._close_server()
            raise
        await until(lambda: len(self.runtime.core.shards) >= 64, every_s=0.001)
        return self

    async def close(self, drain: Any = None) -> None:
        try:
            await super().close(drain)
        finally:
            await self._close_server()

    async def _close_server(self) -> None:
        await self.server.close()
        shutil.rmtree(self.server.socket.parent, ignore_errors=True)


def open_with_server(path: Any = UNSET, **settings: Any) -> Engine:
    if str(path).startswith("fusee"):
        return _open_engine(path, **settings)
    if path is UNSET or settings.keys() & {"cluster", "config", "backup"}:
        pytest.skip("--server: the test configures the process that has the directory")
    if not settings.get("workflows"):
        pytest.skip("--server: an engine without workflows is a client, and needs a worker")
    with tempfile.TemporaryDirectory() as sockets:
        socket, config = Path(sockets, "server.sock"), EngineConfig(blocked_after=None)
        server = Server.open(path, config=config, socket=socket, lease=LEASE_S)
    engine: Any = _open_engine(server.url, **settings)
    engine.__class__, engine.server = EngineWithServer, server
    return engine


# ---------------------------------------------------------------- memory worlds


class ServedWorld(World):
    """A world whose log is that of a server in memory. `log` has what the worker has sent."""

    pipes: Pipes
    server: Server

    def is_busy(self) -> bool:
        return (
            super().is_busy()
            or self.pipes.in_transit > 0
            or self.server.runtime.core.wakeup.is_awake
            or (self.server.runtime.core.timers.next_due_us() or math.inf) <= self.clock.now_us
        )

    def advance(self, seconds: float) -> None:
        super().advance(seconds)
        self.server.runtime.pump.wake()

    def skip(self) -> bool:
        """Go to the next due time, which is the server's if a queue waits for its rate."""
        due_us = self.server.runtime.core.timers.next_due_us()
        if due_us is None or due_us > (self.core.timers.next_due_us() or math.inf):
            return super().skip()
        self.advance(max(0, due_us - self.clock.now_us) / 1e6)
        return True

    def record(self, message: object) -> None:
        if isinstance(message, Append):
            tickets = groupby(message.groups, itemgetter(0))
            self.log += ([group for _, _, group in groups] for _, groups in tickets)


@asynccontextmanager
async def open_served_world(
    clock: ManualClock,
    storage: object,
    log: Log,
    registry: Registry,
    config: EngineConfig,
    environment: Environment | None,
) -> AsyncIterator[World]:
    if storage is not None:
        pytest.skip("--server: the test controls the writes of a standalone log")
    if registry.is_empty:
        pytest.skip("--server: an engine without workflows is a client, and needs a worker")
    world = ServedWorld(clock, None, log)
    manual = replace(environment or Environment(), clock=clock)
    with tempfile.TemporaryDirectory() as sockets:
        socket = Path(sockets, "server.sock")
        server = Server.open(":memory:", socket=socket, lease=MANUAL_LEASE_S, environment=manual)
        async with server as world.server:
            await _append_log(server, log)
            _record_queue_settings(server, world.log)
            world.pipes = Pipes(lambda: server, world.record)
            opener = partial(
                open_worker_backend, world.pipes, registry, config, manual, OpenProgress()
            )
            world.engine = Engine(opener, registry, config, environment=environment)
            async with world.engine:
                await until(lambda: len(world.core.shards) >= 64)
                yield world


async def _append_log(server: Server, log: Sequence[Sequence[bytes]]) -> None:
    for ticket in log:
        for data, group in zip(ticket, groups_of(ticket), strict=True):
            server.coordinator.reign.log.append_own(group.workflow_id, [data])
    core = server.runtime.core
    await until(lambda: core.gate.committed >= core.log.appended)
    server.coordinator.reign.queues.admitter._load()  # As if the reign began after these groups.


def _record_queue_settings(server: Server, log: Log) -> None:
    """Add the settings of queues to a world's log. The server appends them, and no worker."""
    shared = server.coordinator.reign.log
    append_own = shared.append_own

    def append(workflow_id: str, encoded: Sequence[bytes]) -> Any:
        if workflow_id == QUEUES_ID:
            log.append(list(encoded))
        return append_own(workflow_id, encoded)

    shared.append_own = append
