"""The procedure of docs/run/erasing.md, and a search of all files for the customer after each step.

The segments are small, so that the logs have spares and recycled segments after a few orders.
"""

from __future__ import annotations

import asyncio
import re
import shlex
from contextlib import AsyncExitStack
from functools import partial
from itertools import count

import pytest
from click.testing import CliRunner

from cluster.local.ports import free_ports
from fusee import BackupConfig, Cluster, Engine, EngineConfig, RunNotFound, WorkflowFailed
from fusee.base.limits import KIB, MIB
from fusee.cli.main import cli
from fusee.embed.arguments import resolve_cipher
from fusee.io.disk.directory import Directory
from fusee.io.disk.file_device import FileDevice
from fusee.io.disk.write_methods import candidate_methods
from fusee.io.host.environment import Environment
from fusee.io.wal.files import read_superblock
from fusee.log.archive_hold import ArchiveHold
from fusee.log.full_trim import FullTrim
from fusee.log.segment import SegmentSizes, decode_header
from fusee.node.log_owner import ReplicaLogOwner
from fusee.node.node_thread import NodeThread
from fusee.runtime.backends import replicated
from fusee.runtime.backends.replica_store import ReplicaStore
from fusee.runtime.backends.standalone import open_device_backend
from fusee.sdk.registry import Registry
from fusee.server import Server
from fusee.store.location import FileLocation
from fusee.store.stores import StoreFiles
from tests.support.aio import in_loop
from tests.support.apps.customer_app import WORKFLOWS, customer, noise, note, order
from tests.support.children import ROOT
from tests.support.groups.clusters import NAMES, found
from tests.support.groups.timings import PATIENT
from tests.support.server_mode import LEASE_S
from tests.support.waiting import until

pytestmark = [pytest.mark.slow, pytest.mark.manual]

SIZES = SegmentSizes(256 * KIB, 256 * KIB, kept_bytes=512 * KIB)
CUSTOMER, ADDRESS, ORDER, REASON = "c-1042", "Elm-Street-17", "elm-order", "ticket-881"
PERSONAL = re.compile(f"{CUSTOMER}|{ADDRESS}|{ORDER}".encode())
STEPS = re.findall(r"^ +fusee (.*)", (ROOT / "docs/run/erasing.md").read_text(), re.MULTILINE)


class Site:
    """A standalone engine or a group in this process, with a backup in a directory.

    With `has_servers`, its members are servers, and a worker runs the workflows. Only the engines
    that run workflows get the key.
    """

    def __init__(self, path, names, has_servers, key):
        self.path, self.names, self.engines = path, names, {}
        self.key, self.servers = key, {}
        self.ports = dict(zip(names, free_ports(len(names)), strict=True)) if has_servers else {}
        self.addresses = found(path) if len(names) > 1 else {}
        seeds = ",".join(self.addresses.values())
        self.target = ["--seed", seeds] if seeds else ["--dir", str(path / "a")]
        self._numbers, self._worker = count(), AsyncExitStack()

    async def open_all(self, retention="7d", *, stores_start=False):
        """With `stores_start`, the servers get one order before they have a worker."""
        await asyncio.gather(*(self.open(name, retention) for name in self.names))
        self.application = self.engines["a"]
        if self.ports:
            url = "fusee://" + ",".join(f"127.0.0.1:{port}" for port in self.ports.values())
            if stores_start:
                async with Engine.open(url, key=self.key) as client:
                    found_by = client.options(
                        wait_for_worker=False, search=[customer.set(CUSTOMER)]
                    )
                    await found_by.start(order, f"{ORDER}-stored", ADDRESS)
                assert ORDER in await self.run("calls list")
            self.application = Engine.open(url, workflows=WORKFLOWS, key=self.key, drain=0.2)
            await self._worker.enter_async_context(self.application)

    async def open(self, name, retention="7d"):
        backup = BackupConfig(url=self.path / "backup", interval=0.02, retention=retention)
        config = EngineConfig(dir=self.path / name, drain=0.2, backup=backup)
        environment = Environment(timing=PATIENT)
        opening = self._open_replica if self.addresses else self._open_standalone
        backend = partial(opening, name, environment)
        if self.ports:
            settings = {"listen": f"127.0.0.1:{self.ports[name]}", "lease": LEASE_S}
            server = Server.open(config=config, environment=environment, **settings)
            server._open_inner = backend
            self.servers[name], self.engines[name] = await server.__aenter__(), server.engine
            return
        registry, cipher = Registry(WORKFLOWS), resolve_cipher(self.key, config)
        engine = Engine(backend, registry, config, environment=environment, cipher=cipher)
        self.engines[name] = await engine.__aenter__()

    async def _open_standalone(self, name, environment, clock, wake):
        directory = Directory.acquire(self.path / name)
        device = FileDevice(directory.path, candidate_methods()[-1], 0)
        place = FileLocation(directory.path)
        return open_device_backend(device, directory, clock, wake, place=place, sizes=SIZES)

    async def _open_replica(self, name, environment, clock, wake):
        path, cluster = self.path / name, Cluster(name, self.addresses)
        device, space = FileDevice(path, candidate_methods()[-1], 0), replicated.DiskSpace(wake)
        superblock, hold, trim = read_superblock(device), ArchiveHold(), FullTrim()
        me = replicated.check_identity(superblock, cluster)
        options = {"sizes": SIZES, "archive_hold": hold, "full_trim": trim}
        open_log = partial(ReplicaLogOwner, device, environment, on_space=space.report, **options)
        store = ReplicaStore(StoreFiles(path), superblock, wake)
        thread = NodeThread(me, open_log, environment, wake, checkpoints=store.transfer)
        await replicated.open_node(thread, store, me, cluster)
        backend = replicated.create_backend(thread, space, clock, store, name, 64 * MIB)
        backend.archive_hold, backend.full_trim = hold, trim
        return backend

    async def close_one(self, name):
        engine = self.engines.pop(name)
        await self.servers.pop(name, engine).close()

    async def close(self):
        await self._worker.aclose()
        await asyncio.gather(*map(self.close_one, list(self.engines)))

    async def run(self, line):
        arguments = [*shlex.split(line), *self.target]
        done = await asyncio.to_thread(CliRunner().invoke, cli, arguments, env={"FUSEE_DIR": ""})
        assert done.exit_code == 0, done.output
        return done.output

    async def write(self):
        """Record some of the customer's data and some of another's, and let the logs be trimmed."""
        engine = self.application
        for owner, prefix, text in ((CUSTOMER, ORDER, ADDRESS), ("other", "kept", "Oak-Lane")):
            found_by = engine.options(search=[customer.set(owner)])
            await found_by.run(note, f"{prefix}-{next(self._numbers)}", noise(30_000) + text * 9)
        await engine.count()
        for one in self.engines.values():
            one.runtime.refresh_archive_head()
            one.runtime.core.log.mark()

    def kinds_with(self, pattern):
        """Return the kinds of the files that have a match."""
        kinds = set()
        for path in filter(lambda path: path.is_file(), self.path.rglob("*")):
            data = path.read_bytes()
            if pattern.search(data):
                kinds.add(kind_of(path.relative_to(self.path), data))
        return kinds

    async def until_found_in(self, accept):
        probe = partial(self.kinds_with, PERSONAL)
        return await until(probe, accept, every_s=0.05, retry_on=FileNotFoundError)


def kind_of(path, data):
    if path.parts[0] == "backup":
        return f"backup {path.parts[2]}"
    if path.name.startswith("segment-"):
        return "recycled segment" if decode_header(data).life > 1 else "segment"
    return re.sub(r"-\d+", "", path.parts[1])


async def spread_the_customer(site):
    """Put the customer's data into each kind of file."""
    orders = site.application.options(search=[customer.set(CUSTOMER)])
    await orders.run(order, f"{ORDER}-done", ADDRESS)
    await orders.start(order, f"{ORDER}-open", ADDRESS, "waits")
    with pytest.raises(WorkflowFailed):
        await orders.run(order, f"{ORDER}-failed", ADDRESS, "fails")
    await site.run("backup now")
    wanted = {"runs.db", "runs.db-wal", "recycled segment", "spare", "backup log", "backup bases"}

    async def write_and_search():
        await site.write()
        return site.kinds_with(PERSONAL)

    await until(write_and_search, wanted.issubset, retry_on=FileNotFoundError)
    if site.addresses:  # A replica that has lost its store fetches chunks from another one.
        await site.close_one("c")
        for path in (site.path / "c").glob("runs.db*"):
            path.unlink()
        await site.open("c")
        await until(lambda: list((site.path / "c").glob("runs-*.db-wal")), every_s=0.05)
        await site.until_found_in(lambda kinds: "runs-given" in kinds)
        await until(partial(site.run, "cluster status"), retry_on=AssertionError, every_s=0.05)


@pytest.mark.parametrize("names", [("a",), NAMES], ids=["standalone", "group"])
@pytest.mark.parametrize("has_servers", [False, True], ids=["engine", "server"])
@pytest.mark.parametrize("key", [None, bytes(range(32))], ids=["plain", "encrypted"])
@in_loop
async def test_the_procedure_removes_a_customer_from_every_file(tmp_path, names, has_servers, key):
    terminate, delete, compact, back_up = STEPS
    site = Site(tmp_path, names, has_servers, key)
    try:
        await site.open_all(stores_start=True)
        await spread_the_customer(site)
        kept = (await site.application.count("Customer = 'other'")).total

        await site.run(f"{terminate} --yes")
        assert "remain" not in await site.run(f"{delete} --yes --rate 1000")
        assert (await site.application.count()).total == kept
        await site.until_found_in(lambda kinds: {"recycled segment", "backup log"} <= kinds)

        await site.run(compact)
        in_backup = {"backup log", "backup bases"}
        assert await site.until_found_in(bool) == in_backup  # The first complete search counts.

        await site.run(back_up)
        await site.close()
        assert site.kinds_with(PERSONAL) == in_backup  # Their retention has not passed.

        await site.open_all(retention="1s")
        await site.until_found_in(lambda kinds: not kinds)

        assert (await site.application.count()).total == kept
        with pytest.raises(RunNotFound, match=f"deleted it at .* with the reason '{REASON}'"):
            await site.application.get(order, f"{ORDER}-done").describe()
    finally:
        await site.close()
    with_reason = site.kinds_with(re.compile(REASON.encode()))
    assert not with_reason if key else {"runs.db", "backup bases"} <= with_reason
    verify = ["backup", "verify", "--url", str(tmp_path / "backup")]
    assert CliRunner().invoke(cli, verify).exit_code == 0
