"""Replicas and workers with TLS and default timeouts, each on a host of its own."""

from __future__ import annotations

import asyncio
import secrets
import signal
import sys
import time
from contextlib import AsyncExitStack, asynccontextmanager
from typing import TYPE_CHECKING

from cluster.lab.shell import DemoFailed, run
from cluster.linearizable import network
from cluster.local import disks
from cluster.local.children import Child
from cluster.local.group import NAMES, Replica, payment_service
from cluster.local.layout import namespaces
from examples.checkout.payment_client import URL_VARIABLE
from fusee.admin.status.engine_status import with_engine_status
from fusee.base.addresses import SERVER_PORT, join_address
from fusee.cli.target.group import GroupTarget
from fusee.io.net.tls import Tls, TlsFiles

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Callable, Sequence
    from pathlib import Path

    from cluster.local.layout import Place
    from cluster.local.links import Address
    from fusee.admin.status.group_view import GroupView

CLUSTER = "linearizable"
PAYMENTS_FILE = "payments.jsonl"
SETTLE_S = 120.0
"""The time for a command or a recovery, including the start of processes on a busy machine."""
POLL_S = 0.25


class Deployment:
    """The hosts of one scenario. If it has workers, its replicas are servers."""

    def __init__(self, directory: Path, places: Sequence[Place], payments_url: str) -> None:
        self.directory = directory
        self.token = secrets.token_hex(16)
        (directory / "tokens").write_text(f"{self.token}\n")
        self._places = places
        hosts = [self._host(place, payments_url) for place in places]
        self.replicas, self.spares = hosts[:3], hosts[3 : len(NAMES)]
        self.workers = hosts[len(NAMES) :]
        self._tls_files = [directory / "tls" / name for name in ("a.pem", "a.key", "ca.pem")]
        self._tls = Tls(TlsFiles(*self._tls_files))

    @property
    def hosts(self) -> list[Replica]:
        """The replicas and the workers."""
        return self.replicas + self.workers

    def apis(self) -> dict[str, Address]:
        """Return the address of each host that takes calls."""
        return {one.place.name: one.place.web for one in self.workers or self.replicas}

    async def start(self) -> None:
        """Start the process of each host that has none."""
        members = self._members()
        for host in self.hosts:
            if not host.process.is_alive:
                listed = {"FUSEE_CLUSTER_REPLICAS": members} if host in self.replicas else {}
                await host.process.start(**listed)

    async def heal(self) -> None:
        """End every fault, and wait until the status is healthy. Raises `DemoFailed`."""
        network.heal()
        for host in self.hosts:
            disks.empty(host)
            host.process.send(signal.SIGCONT)
        await self.start()
        await self.until(self._is_whole, "the group is healthy")

    async def command(self, *words: str) -> None:
        """Run a subcommand of `fusee cluster`. Raises `DemoFailed`."""
        files = zip(("cert", "key", "ca"), self._tls_files, strict=True)
        tls = (f"--tls-{name}={path}" for name, path in files)
        await _fusee(*words, *tls, f"--seed={','.join(self._seeds())}", f"--timeout={SETTLE_S}")

    async def reconcile(self) -> None:
        """Start the hosts in `replicas`, and make them the members."""
        await self.start()
        await self.command("reconcile", self._members())

    async def primary_first(self) -> list[Replica]:
        """Return the primary, followed by the backups."""
        view = await self.until(lambda view: bool(view and view.primary), "there is a primary")
        name = view.primary.replica if view and view.primary else ""
        return sorted(self.replicas, key=lambda one: one.place.name != name)

    async def until(self, claim: Callable[[GroupView | None], bool], what: str) -> GroupView | None:
        """Return the first status for which a claim holds. Raises `DemoFailed`."""
        target, deadline = GroupTarget(self._seeds(), self._tls), time.monotonic() + SETTLE_S
        while True:
            view = target.evaluate(await target.ask_all())
            if claim(view := view and await with_engine_status(view, self._tls)):
                return view
            if time.monotonic() > deadline:
                said = view and f"{view.state}: {', '.join(one.text for one in view.reasons)}"
                raise DemoFailed(f"waited in vain until {what}; {said or 'no replica answers'}")
            await asyncio.sleep(POLL_S)

    def _is_whole(self, view: GroupView | None) -> bool:
        if view is None or len(view.workers.workers if view.workers else ()) < len(self.workers):
            return False
        return not view.reasons

    def _seeds(self) -> tuple[str, ...]:
        return tuple(join_address(*one.place.listens) for one in self.replicas)

    def _members(self) -> str:
        places = (one.place for one in self.replicas)
        return ",".join(f"{one.name}={join_address(*one.listens)}" for one in places)

    def _host(self, place: Place, payments_url: str) -> Replica:
        data, tls = self.directory / place.name / "data", self.directory / "tls"
        settings: dict[str, object] = {"ON_STOP": "exit", "TELEMETRY": "false"}
        if place.name in NAMES:
            settings |= {"DIR": data, "CLUSTER_ME": place.name}
            settings |= {"CLUSTER_NAME": CLUSTER, "CLUSTER_CERTIFICATES": tls}
        else:
            url = "fusee://" + ",".join(one.listens[0] for one in self._places[: len(NAMES)])
            settings |= {"DIR": url, "WORKER_NAME": place.name, "WORKER_CERTIFICATES": tls}
        if place.name in NAMES and len(self._places) > len(NAMES):
            command = ["server"]
            settings["SERVER_LISTEN"] = join_address(place.listens[0], SERVER_PORT)
        else:
            command = ["run", "cluster.linearizable.app:WORKFLOWS"]
            settings["API"] = join_address(*place.web)
            settings["WEB_TOKEN_FILE"] = self.directory / "tokens"
        settings["DIAGNOSTICS"] = "volatile-directory=warn"  # A small tmpfs is its disk.
        variables = {f"FUSEE_{name}": str(value) for name, value in settings.items()}
        variables[URL_VARIABLE] = payments_url
        log = self.directory / f"{place.name}.log"
        process = Child("fusee.cli", *command, log=log, enter=place.enter, **variables)
        return Replica(place, process, data, has_own_disk=True)


@asynccontextmanager
async def deployed(directory: Path, workers: int) -> AsyncGenerator[Deployment]:
    """Create the hosts, and yield once a new group of three is healthy. Raises `DemoFailed`."""
    network.become_router()
    for name in NAMES:  # A host sees only the mounts that precede its namespace.
        (directory / name).mkdir()
        run("mount", "-t", "tmpfs", "-o", f"size={disks.DISK_MIB}m", "tmpfs", directory / name)
    await _fusee("certs", directory / "tls", *NAMES, "--worker=worker", f"--cluster={CLUSTER}")
    async with AsyncExitStack() as held:
        places = held.enter_context(namespaces([*NAMES, *(f"w{n}" for n in range(workers))]))
        payments = payment_service(directory / PAYMENTS_FILE, places[0].outside)
        site = Deployment(directory, places, await held.enter_async_context(payments))
        for host in site.hosts + site.spares:
            await held.enter_async_context(host.process)
        await site.start()
        await site.command("init")
        await site.heal()
        yield site


async def _fusee(*words: object) -> None:
    await asyncio.to_thread(run, sys.executable, "-m", "fusee.cli", "cluster", *words)
