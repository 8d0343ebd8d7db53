"""One process of a replica: the process of the full level, with a node below its engine.

The engine, commit log, node, log and transports are the real code. The simulator provides the loops
that replace the two threads, the sockets and the disk.
"""

from __future__ import annotations

import asyncio
from functools import partial
from typing import TYPE_CHECKING, Any

from fusee.engine.commit_log import PrimaryRole
from fusee.node.log_owner import ReplicaLogOwner
from fusee.node.node_thread import NodeThread
from fusee.runtime.backends.replica_store import ReplicaStore
from fusee.runtime.backends.replicated import (
    DiskSpace,
    ReplicatedBackend,
    await_group,
    check_identity,
    create_backend,
    open_node,
)
from fusee.runtime.backends.roles import RoleController
from fusee.runtime.backends.standalone import OpenProgress
from fusee.runtime.cluster import Cluster
from fusee.runtime.shared_settings import settings_of
from fusee.vr.checkpoint.fetch import ready_to_install
from fusee.vr.state import Limits
from sim.cluster.loops import NodeLoop, ThreadLoop
from sim.cluster.networked_process import NetworkedProcess
from sim.protocol.short_path import CheckedNode

if TYPE_CHECKING:
    from fusee.base.clock import Clock
    from fusee.base.replica_settings import ReplicaSettings
    from fusee.engine.commit_log import BackupRole
    from fusee.io.host.wakeup import Wake
    from fusee.log.superblock import Checkpoint
    from fusee.node.channel import NodeSnapshot
    from fusee.node.checkpoint_worker import CheckpointStore
    from fusee.node.transport import Transport
    from fusee.vr.messages import AnyMessage

TURNS_TO_END_MAX = 1_000
WRITE_POINTS = frozenset(("before-write", "in-write", "after-write"))


class ObservedTransport:
    """A `fusee.node.transport.Transport` that shows every sent message to the observer."""

    def __init__(self, process: ReplicaProcess, transport: Transport) -> None:
        self.set_members = transport.set_members
        self._process = process
        self._transport = transport

    def send(self, slot: int, message: AnyMessage) -> None:
        """Show a message, and send it."""
        process = self._process
        if process.is_alive:
            process.world.witness.promises.said(process, message)
        self._transport.send(slot, message)


class SimNode(NodeThread):
    """The real node, on a simulated loop instead of a thread."""

    _node_class = CheckedNode
    _loop: ThreadLoop

    def __init__(
        self, process: ReplicaProcess, *args: Any, checkpoints: CheckpointStore, loop: ThreadLoop
    ) -> None:
        super().__init__(
            *args,
            checkpoints=checkpoints,
            settings=process.announced_settings(),
            short_switches=False,
            loop=loop,
        )
        self._process = process
        self._main: asyncio.Task[None]

    async def open(self, host: str, port: int) -> int:
        """Begin to live."""
        self._main = self._loop.create_task(self._begin(host, port))
        return await asyncio.wrap_future(self._opened)

    async def _begin(self, host: str, port: int) -> None:
        try:
            await self._run_node(host, port)
        except BaseException as error:
            self._on_thread_error(error)

    def close(self, timeout_s: float = 0.0) -> bool:
        """Do now what the thread would be waited for."""
        if not self._process.is_alive:
            return True  # It is being taken apart, and its loop turns no more.
        self._loop.call_soon(self._is_over.set)
        for _ in range(TURNS_TO_END_MAX):
            if self._main.done():
                return not self._hangs
            self._loop.turn_now()
        raise AssertionError("the node does not end")

    def report_checkpoint(self, store_op: int, checkpoint: Checkpoint) -> None:
        """Show the witness a checkpoint before the group sees it."""
        self._process.world.witness.on_checkpoint(self._process, checkpoint)
        super().report_checkpoint(store_op, checkpoint)

    def report_store_damaged(self, store_op: int) -> None:
        """Tell the witness, too, that a store is given up."""
        self._process.world.witness.on_damaged(self._process)
        super().report_store_damaged(store_op)

    def _start(self, transport: Transport) -> None:
        super()._start(ObservedTransport(self._process, transport))

    def _publish(self, news: NodeSnapshot) -> None:
        self._process.world.witness.on_news(self._process, news)
        super()._publish(news)
        if self._process.suspension is not None:
            self._process.suspension.on_news(news)


class ReplicaProcess(NetworkedProcess):
    """One process of one replica."""

    node: SimNode
    store: ReplicaStore

    def point(self, name: str) -> None:
        """Pass a named point; the writes that put another store in force are one more."""
        super().point(name)
        if name in WRITE_POINTS and self.is_open and ready_to_install(self.node.node.replica.state):
            super().point("flipping")

    @property
    def has_node(self) -> bool:
        """Whether its node has read its log."""
        return self.node_loop is not None and hasattr(self.node, "node")

    @property
    def member(self) -> RoleController:
        """The engine's part in the group."""
        member = self.engine.runtime.controller
        assert member is not None
        return member

    @property
    def leads(self) -> bool:
        """Whether the engine takes calls itself."""
        return self.is_open and self.member.roles.leads

    def announced_settings(self) -> ReplicaSettings:
        """Return what it tells its peers about its configuration."""
        return settings_of(self.engine.config, self.registry, self.engine._cipher)

    async def _assemble(self, clock: Clock, wake: Wake) -> ReplicatedBackend:  # type: ignore[override]
        """Do as `fusee.runtime.backends.replicated.open_replicated_backend` on the world's disk and
        network."""
        world, environment = self.world, self.engine._environment
        replicas = {member.name: member.address for member in world.members}
        cluster = Cluster(world.name, replicas | {world.name: world.address}, plain=True)
        superblock = await await_group(
            self.device, world.stores, cluster, environment, None, OpenProgress()
        )
        me = check_identity(superblock, cluster)
        space = DiskSpace(wake)
        open_log = partial(
            ReplicaLogOwner,
            self.device,
            environment,
            on_space=space.report,
            sizes=world.settings.sizes,
            make_submitter=self._make_submitter,
            reads_ahead=False,
            limits=Limits(kept_batches=world.kept_batches),
        )
        store = self.store = ReplicaStore(world.stores, superblock, wake)
        loop = self.node_loop = self._thread_loop(NodeLoop, _nothing, world.network)
        node = self.node = SimNode(
            self, me, open_log, environment, wake, checkpoints=store.transfer, loop=loop
        )
        await open_node(node, store, me, cluster)
        mark_bytes = world.settings.sizes.kept_bytes // 2
        return create_backend(node, space, clock, store, cluster.me, mark_bytes)

    def watch_roles(self) -> None:
        """Tell the world's witness of each role, once the engine has taken it up."""
        commit_log = self.engine.runtime.backend.node
        change = commit_log._on_role

        def changed(role: PrimaryRole | BackupRole) -> None:
            has_led = self.member.roles.leads
            change(role)
            if isinstance(role, PrimaryRole):
                self._watch_appends(commit_log)
            with self.world.inspection():
                self.world.witness.on_role(self, role, has_led=has_led)

        commit_log._on_role = changed


def _nothing() -> None:
    """Nobody watches the iterations of a node."""
