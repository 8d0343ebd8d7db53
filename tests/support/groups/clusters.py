"""Real groups of three engines in one process: real directories, threads and sockets."""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncIterator, Iterable, Sequence
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Any, Never

from cluster.local.ports import free_ports
from fusee import BackupConfig, Cluster, Engine
from fusee.admin.status.poll import ask
from fusee.io.disk.calibration import calibrate
from fusee.io.disk.file_device import FileDevice
from fusee.io.host.environment import Environment
from fusee.io.wal.bootstrap import BootstrapPoint, new_member
from fusee.io.wal.files import NewGroup, format_directory
from fusee.log.superblock import Member
from fusee.runtime.backends.replicated import ReplicatedBackend, open_replicated_backend
from fusee.runtime.backends.standalone import OpenProgress
from fusee.runtime.config import EngineConfig
from fusee.sdk.registry import Registry
from fusee.vr.state import ProtocolTiming
from fusee.wire.admin_messages import Answer, GetStatus, HandOver, StatusReply
from tests.support.groups.timings import PATIENT
from tests.support.waiting import until

NAMES = ("a", "b", "c")


def free_addresses(names: Sequence[str] = NAMES) -> dict[str, str]:
    """An address for each replica."""
    ports = free_ports(len(names))
    return {name: f"127.0.0.1:{port}" for name, port in zip(names, ports, strict=True)}


def found(directories: Path, addresses: dict[str, str] | None = None) -> dict[str, str]:
    """Make the directories of a new group, one named for each replica; return the addresses."""
    addresses = addresses or free_addresses()
    members = tuple(
        Member(slot, name, addresses[name], os.urandom(16)) for slot, name in enumerate(NAMES)
    )
    founded = BootstrapPoint(os.urandom(16))
    for member in members:
        make_directory(directories / member.name, new_member(founded, members, member.slot))
    return addresses


def make_directory(place: Path, new: NewGroup) -> None:
    """Make the directory of a member, or of who is to be one."""
    place.mkdir()
    device = FileDevice(place, calibrate(place).method, 0)
    format_directory(device, new, now_us=0)
    device.close()


class Replicas:
    """Three engines, of which any may be closed and opened again."""

    def __init__(
        self,
        directories: Path,
        workflows: Iterable[Any],
        addresses: dict[str, str],
        health: dict[str, str] | None = None,
        timing: ProtocolTiming = PATIENT,
        backup: BackupConfig | None = None,
    ) -> None:
        """`health` is where each answers probes. Certificates in `directories`/tls are used."""
        self.engines: dict[str, Engine] = {}
        self.addresses = addresses
        self.health = health or {}
        certificates = directories / "tls"
        self._certificates = certificates if certificates.exists() else None
        self._directories = directories
        self._workflows = list(workflows)
        self._timing = timing
        self._backup = backup

    async def open(self, name: str, build: str | None = None, **settings: Any) -> Engine:
        cluster = Cluster(name, self.addresses, certificates=self._certificates)
        around, opening = Environment(timing=self._timing), OpenProgress()
        health = self.health.get(name, False)
        engine = Engine(
            partial(open_replicated_backend, self._directories / name, cluster, around, opening),
            Registry(self._workflows),
            EngineConfig(drain=0.2, health=health, backup=self._backup, build=build, **settings),
            environment=around,
            opening=opening,
            joins_group=True,
        )
        self.engines[name] = await engine.__aenter__()
        return engine

    async def close(self, name: str, drain: float | None = None) -> None:
        await self.engines.pop(name).close(drain)

    async def supervise(self) -> Never:
        """Open each engine anew that has stopped, as whoever looks after processes does."""
        while True:
            for name, engine in list(self.engines.items()):
                if engine.runtime.stopped is not None:
                    directory = engine.runtime.backend.directory
                    await self.close(name)
                    # Where writes are buffered it stays locked until its process ends: that is now.
                    assert directory is not None
                    directory.withheld_because = ""
                    directory.release()
                    await self.open(name)
            await asyncio.sleep(0.001)

    def kill(self, name: str) -> None:
        """End a replica's node at once: its engine tells the others nothing any more."""
        backend = self.engines[name].runtime.backend
        assert isinstance(backend, ReplicatedBackend)
        assert backend.thread.close()

    async def standing(self, name: str) -> StatusReply:
        """Ask a replica how it stands, as operators do."""
        answer = await ask(self.addresses[name], GetStatus(), timeout_s=60)
        assert isinstance(answer, StatusReply)
        return answer

    async def until_connected(self) -> None:
        """Wait until each replica is connected to both others: two replicas suffice for a start."""
        for name in self.engines:
            await until(
                partial(self.standing, name),
                lambda status: sum(peer.is_connected for peer in status.peers) >= 2,
                every_s=0.01,
            )

    async def until_equal(self) -> None:
        """Wait until each replica has on its disk what any of them has: two suffice for a start."""
        head_op = max([(await self.standing(name)).head_op for name in self.engines])
        for name in self.engines:
            await until(partial(self.standing, name), lambda status: status.durable_op >= head_op)

    async def hand_over(self, name: str, *, grace_ms: int = 2_000) -> Answer:
        """Ask a primary, as an operator does, to let the next replica lead."""
        standing = await self.standing(name)
        to = (standing.slot + 1) % len(NAMES)
        question = HandOver(standing.group_id, standing.view, to, grace_ms)
        return await ask(self.addresses[name], question, timeout_s=60)

    async def primary(self, but: str | None = None) -> str:
        """Wait until one of them leads, another than `but`; return its name."""
        while True:
            for name, engine in self.engines.items():
                member = engine.runtime.controller
                if member is not None and member.roles.leads and name != but:
                    return name
            await asyncio.sleep(0.001)


@asynccontextmanager
async def replicas(
    directories: Path,
    *workflows: Any,
    health: dict[str, str] | None = None,
    backup: BackupConfig | None = None,
    **settings: Any,
) -> AsyncIterator[Replicas]:
    group = Replicas(directories, workflows, found(directories), health, backup=backup)
    try:
        await asyncio.gather(*(group.open(name, **settings) for name in NAMES))
        yield group
    finally:
        await asyncio.gather(*(group.close(name) for name in list(group.engines)))
