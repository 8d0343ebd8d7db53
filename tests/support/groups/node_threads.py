"""A group of three in one process: real threads and sockets, disks in memory."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import asynccontextmanager
from functools import partial

from fusee.base.ids import ShardId
from fusee.engine.commit_log import PrimaryRole, Role
from fusee.io.host.environment import Environment
from fusee.io.host.wakeup import Wake, wake_loop
from fusee.node.node_thread import NodeThread, OpenedLog
from fusee.node.replicated_commit_log import ReplicatedCommitLog
from fusee.vr.reconfig.members import MemberTable
from tests.support.fakes.member_disks import DiskStorage
from tests.support.groups.timings import PATIENT
from tests.wire.groups import incarnation, members, replica

SHARD = ShardId(0)


class RamLog:
    """Implements `node.node_thread.OpenedLog`."""

    def __init__(self, storage: DiskStorage, slot: int) -> None:
        self.storage = storage
        disk = storage.disk
        disk.table, disk.incarnation, disk.home = MemberTable(1, members()), incarnation(slot), slot
        self.state = storage.state(slot, 3, PATIENT)
        self.is_closed = False
        self.leads: list[bool] = []
        self.reports = ()

    def lead(self, *, leads: bool) -> None:
        self.leads.append(leads)

    def measure(self, measurements: object) -> None:
        """It lies in memory: there are no writes to measure."""

    def tick(self) -> None:
        """It lies in memory: there is nothing to see to."""

    def close(self) -> bool:
        self.is_closed = True
        return True


class Member:
    """One replica: its node thread, and its commit log on the test's loop."""

    def __init__(
        self,
        slot: int,
        make_log: Callable[[Wake], OpenedLog] | None = None,
        environment: Environment | None = None,
    ) -> None:
        self.slot = slot
        self.storage = DiskStorage()
        self.log: RamLog | None = None
        self.told: list[int | Role] = []
        """Tickets and roles, in the order in which an engine hears of them."""
        self.moved = asyncio.Event()
        self.thread = NodeThread(
            replica("abc"[slot]),
            make_log or self._open_log,
            environment or Environment(),
            wake_loop(asyncio.get_running_loop()),
        )
        self.commit_log: ReplicatedCommitLog

    def _open_log(self, wake: Wake) -> RamLog:
        self.log = RamLog(self.storage, self.slot)
        return self.log

    async def open(self) -> int:
        self.port = await self.thread.open("127.0.0.1", 0)
        self.commit_log = ReplicatedCommitLog(
            self.thread, self.thread.snapshot, Environment().clock
        )
        self.commit_log.listen(self._tell, self.moved.set, self._tell)
        self.commit_log.follow(self._tell, lambda op: self.moved.set())
        self.thread.attach(self.commit_log.on_snapshot)
        return self.port

    def _tell(self, item: int | Role) -> None:
        self.told.append(item)
        self.moved.set()

    async def until(self, claim: Callable[[], bool]) -> None:
        """Wait until something holds that the engine is told of."""
        while not claim():
            self.moved.clear()
            await self.moved.wait()

    @property
    def leads(self) -> bool:
        return isinstance(self.commit_log.role, PrimaryRole)

    async def commit(self, payload: bytes) -> int:
        """Append a group and wait until it survives."""
        ticket = self.commit_log.append(SHARD, payload)
        self.commit_log.flush()
        await self.until(lambda: self.commit_log.committed >= ticket)
        return ticket


@asynccontextmanager
async def group(make_log: Callable[[int, Wake], OpenedLog] | None = None):
    """Three members that know each other."""
    members = [Member(slot, make_log and partial(make_log, slot)) for slot in range(3)]
    try:
        ports = {member.slot: await member.open() for member in members}
        for member in members:
            member.thread.call({slot: ("127.0.0.1", port) for slot, port in ports.items()})
        yield members
    finally:
        for member in members:
            assert member.thread.close()


async def primary(members: list[Member], but: Member | None = None) -> Member:
    """Wait until one of them leads, other than one of them."""

    async def lead(member: Member) -> Member:
        await member.until(lambda: member.leads)
        return member

    waiting = [asyncio.ensure_future(lead(member)) for member in members if member is not but]
    done, rest = await asyncio.wait(waiting, return_when=asyncio.FIRST_COMPLETED)
    for task in rest:
        task.cancel()
    return done.pop().result()
