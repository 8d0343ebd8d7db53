"""What a step may cost on a group of three replicas, in Python calls of all three together.

Engines, nodes, sessions, logs and run stores are the real ones, on real files and sockets. To make
the counts the same on every machine, time is virtual and the work of all threads runs on one
loop. The sockets are local pairs, which deliver within the call that sends.

The total includes asyncio's transports. A node runs on uvloop where that is installed, and then
makes none of those calls.
"""

from __future__ import annotations

import asyncio
import socket
from contextlib import AsyncExitStack
from functools import partial
from typing import TYPE_CHECKING, Any

from fusee import Cluster, Engine
from fusee.io.disk.submitter import DeviceSubmitter
from fusee.io.host.environment import Environment, run_inline
from fusee.io.host.pacer import NoPacer
from fusee.io.net.acceptor import ProtocolServer
from fusee.io.wal.files import read_superblock
from fusee.node.log_owner import ReplicaLogOwner
from fusee.node.node_thread import NodeThread
from fusee.runtime.backends.replica_store import ReplicaStore
from fusee.runtime.backends.replicated import DiskSpace, check_identity, create_backend, open_node
from fusee.runtime.config import EngineConfig
from fusee.sdk.registry import Registry
from fusee.store.stores import StoreFiles
from tests.budgets.test_local import COUNT, chain
from tests.support.apps.counter_app import count_up
from tests.support.call_counts import CallCounts, counted_calls
from tests.support.groups.clusters import found
from tests.support.virtual_time import SIZES, TimedDevice, VirtualClock, VirtualTimeLoop

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable
    from pathlib import Path

    from fusee.base.clock import Clock
    from fusee.io.host.wakeup import Wake
    from fusee.runtime.backends.standalone import StandaloneBackend

IDLE_S = 10


class LocalSocket(socket.socket):
    """One end of a local pair, which ignores the options of TCP."""

    def setsockopt(self, *_: Any) -> None:
        pass


class GroupLoop(VirtualTimeLoop):
    """Connects replicas by local socket pairs."""

    def __init__(self, clock: VirtualClock) -> None:
        super().__init__(clock)
        self._listeners: dict[int, Callable[[], Any]] = {}

    def simulated_server(self, factory: Any, host: str, port: int) -> ProtocolServer:
        self._listeners[port] = factory
        return ProtocolServer(socket.create_server((host, port)), "a replica", factory)

    async def create_connection(self, factory: Any, host: str, port: int, **_: Any) -> Any:
        if port not in self._listeners:
            raise ConnectionRefusedError
        ours, theirs = (LocalSocket(fileno=end.detach()) for end in socket.socketpair())
        await self.connect_accepted_socket(self._listeners[port], theirs)
        return await super().create_connection(factory, sock=ours)


class LoopSubmitter(DeviceSubmitter):
    """Runs the writer thread's code as a callback of the loop."""

    def __init__(self, *args: Any) -> None:
        super().__init__(*args, is_owner_busy=False)

    def _has_thread(self) -> bool:
        return True

    def _hand_over(self, write: Any) -> None:
        super()._hand_over(write)
        self._writes.put(None)
        asyncio.get_running_loop().call_soon(self._work)


class LoopNode(NodeThread):
    """Runs the node's thread as a task of the application's loop."""

    async def open(self, host: str, port: int) -> int:
        self.task = self._loop.create_task(self._run_node(host, port))
        return await asyncio.wrap_future(self._opened)

    def close(self, timeout_s: float = 0.0) -> bool:
        self._on_snapshot = lambda news: None
        self._is_over.set()
        return True


def replica(path: Path, cluster: Cluster, clock: VirtualClock, nodes: list[LoopNode]) -> Engine:
    """Return an engine that is put together as `assemble_member` does it."""
    around = Environment(
        clock=clock,
        start_short_job=run_inline,
        start_long_job=run_inline,
        pacer=NoPacer(),
    )

    async def assemble(_: Clock, wake: Wake) -> StandaloneBackend:
        device, space = TimedDevice(path, clock), DiskSpace(wake)
        superblock = read_superblock(device)
        me, store = (
            check_identity(superblock, cluster),
            ReplicaStore(StoreFiles(path), superblock, wake),
        )
        open_log = partial(
            ReplicaLogOwner,
            device,
            around,
            on_space=space.report,
            sizes=SIZES,
            make_submitter=LoopSubmitter,
        )
        loop = asyncio.get_running_loop()
        node = LoopNode(me, open_log, around, wake, checkpoints=store.transfer, loop=loop)
        nodes.append(node)
        await open_node(node, store, me, cluster)
        return create_backend(node, space, clock, store, cluster.me)

    registry, config = Registry([count_up]), EngineConfig(blocked_after=None)
    return Engine(assemble, registry, config, has_admin=False, environment=around)


def calls_of(work: Callable[[Engine], Awaitable[None]], path: Path) -> CallCounts:
    """Return the calls of some work on the primary, until all three run stores have all of it."""
    clock, addresses, nodes = VirtualClock(), found(path), []

    async def measure(engines: list[Engine]) -> CallCounts:
        await engines[0].run(count_up, "warm", 10)
        await asyncio.sleep(2)
        (primary,) = (engine for engine in engines if engine.runtime.controller.roles.leads)
        reign = primary.runtime.core.log.reign
        with counted_calls() as counts:
            await work(primary)
            await asyncio.sleep(0.3)
        log = primary.runtime.core.log
        assert log.role.reign == reign
        assert {engine.runtime.core.table.index.applied_op for engine in engines} == {
            log.committed_op
        }
        return counts

    async def main() -> CallCounts:
        async with AsyncExitStack() as stack:
            stack.push_async_callback(lambda: asyncio.gather(*(node.task for node in nodes)))
            engines = [
                replica(path / name, Cluster(name, addresses), clock, nodes) for name in addresses
            ]
            return await measure([await stack.enter_async_context(one) for one in engines])

    with asyncio.Runner(debug=False, loop_factory=lambda: GroupLoop(clock)) as runner:
        return runner.run(main())


def test_a_replicated_step_keeps_its_budget(tmp_path: Path) -> None:
    calls_of(chain, tmp_path).check(COUNT, own_max=375, total_max=475)


def test_an_idle_group_keeps_its_budget_and_wakes_no_engine(tmp_path: Path) -> None:
    counts = calls_of(lambda _: asyncio.sleep(IDLE_S), tmp_path)

    assert not [name for name in counts.own if name.startswith("embed/pump.py")]
    counts.check(IDLE_S, own_max=7_500, total_max=9_000)
