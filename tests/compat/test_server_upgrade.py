"""Servers, workers and clients of two releases work together until the upgrade is finalized."""

from __future__ import annotations

import json
import threading
from concurrent.futures import ThreadPoolExecutor
from itertools import count

import pytest
from click.testing import CliRunner

from cluster.local.ports import free_ports
from fusee.base.format_levels import NEWEST_LEVEL, OLDEST_LEVEL
from fusee.cli.main import cli
from tests.support.groups.clusters import NAMES
from tests.support.groups.order_group import OrderGroup
from tests.support.release import (
    release_environment,
    unpack_release,
)

pytestmark = [pytest.mark.slow, pytest.mark.real]


class Deployment(OrderGroup):
    """One server or a group of three, with workers and clients that run a release's program."""

    def __init__(self, directory, servers):
        super().__init__(directory)
        self.servers = servers
        self.ports = dict(zip(servers, free_ports(len(servers)), strict=True))
        self._rounds = count()

    def serve(self, name, environment=None):
        """Start a server. One that is running is closed first."""
        if name in self.processes:
            self.processes[name].terminate()
            assert self.stop(name) == 0, self.log(name)
        text = f'dir = "{self.directory / name}"\n'
        text += f'[server]\nlisten = "127.0.0.1:{self.ports[name]}"\nlease = 60\n'
        if len(self.servers) > 1:
            replicas = ",".join(f"{one}={address}" for one, address in self.addresses.items())
            text += f'[cluster]\nme = "{name}"\nreplicas = "{replicas}"\n'
        config = self.directory / f"{name}.toml"
        config.write_text(text)
        self.start_python(name, ["-m", "fusee.cli", "--config", str(config), "server"], environment)

    def join(self, name, environment=None):
        """Start a worker or a client, as the end of its name says."""
        url = "fusee://" + ",".join(f"127.0.0.1:{port}" for port in self.ports.values())
        arguments = [str(self.directory / name), url, name.split("-")[-1]]
        self.start_python(name, ["-m", "tests.compat.level_5_worker", *arguments], environment)

    def command(self, *arguments):
        if len(self.servers) > 1:
            return super().command(*arguments)
        return CliRunner().invoke(cli, ["cluster", *arguments, "--dir", self.directory / "a"])

    def until_connected(self, workers, clients):
        """Wait until the deployment is healthy, and each of its workers has shards."""

        def is_connected():
            status = self.command("status", "-o", "json")
            server = json.loads(status.stdout)["server"] if status.exit_code == 0 else None
            return (
                server is not None
                and (server["clients"], server["shards"]["held"]) == (clients, 64)
                and [len(one["leases"]) for one in server["workers"]] == [64 // workers] * workers
            )

        self.until(is_connected)

    def do(self, name, command, prefix):
        self.tell(name, f"{command} {prefix}")
        process = self.processes[name]
        self.until(lambda: [command, prefix] in self.printed("done") or process.poll() is not None)
        assert process.poll() is None, self.logs()

    def exchange_runs(self, *names):
        """Let each process finish the runs that the one before it began."""
        for first, second in zip(names, (*names[1:], names[0]), strict=True):
            prefix = f"round{next(self._rounds)}"
            self.do(first, "begin", prefix)
            self.do(second, "finish", prefix)

    def refusal_to_finalize(self):
        refused = self.command("upgrade", "--finalize")
        assert refused.exit_code == 5, refused.output
        assert self.document("upgrade")["format_level"] == OLDEST_LEVEL
        return refused.stderr


@pytest.fixture
def old(tmp_path_factory):
    return release_environment(unpack_release(tmp_path_factory.mktemp("release")))


@pytest.fixture
def site(tmp_path, servers):
    deployment = Deployment(tmp_path, servers)
    yield deployment
    for name in list(deployment.processes):
        deployment.kill(name)


@pytest.mark.parametrize("servers", [NAMES, NAMES[:1]], ids=["replicated", "standalone"])
def test_both_releases_work_together_until_the_operator_finalizes(site, old):
    for name in site.servers:
        site.serve(name, old)
    if len(site.servers) > 1:
        site.until_blank(*NAMES)
        assert site.command("init").exit_code == 0
    for kind in ("worker", "client"):
        site.join(f"old-{kind}", old)
        site.join(f"new-{kind}")
    site.until_connected(workers=2, clients=2)
    site.exchange_runs("old-client", "new-client")
    site.do("old-client", "begin", "early")
    assert "upgrade Fusee on" in site.refusal_to_finalize()

    for name in site.servers:
        site.serve(name)
        site.until_connected(workers=2, clients=2)
    site.exchange_runs("old-client", "new-client")
    if len(site.servers) == 1:  # test_rolling_upgrade.py rolls a replica back.
        site.do("new-client", "begin", "before-the-rollback")
        site.serve("a", old)
        site.do("old-client", "finish", "before-the-rollback")
        site.serve("a")
        site.until_connected(workers=2, clients=2)

    assert not site.document("upgrade")["can_finalize"]
    check_finalizing_excludes_the_release(site, old)
    assert len({key for key, _ in site.calls()}) == len({tuple(call) for call in site.calls()})


@pytest.mark.parametrize("servers", [NAMES])
def test_servers_and_workers_are_upgraded_and_rolled_back_under_load(site, old):
    workers, rounds, is_upgraded = ("first-worker", "second-worker"), [], threading.Event()
    for name in NAMES:
        site.serve(name, old)
    site.until_blank(*NAMES)
    assert site.command("init").exit_code == 0
    for name in (*workers, "old-client"):
        site.join(name, old)
    site.until_connected(workers=2, clients=1)

    def keep_busy():
        while not is_upgraded.is_set():
            site.exchange_runs("old-client")
            rounds.append(None)

    def until_another_round():
        before = len(rounds)
        site.until(lambda: len(rounds) > before or load.done())

    def replace(names, environment=None):
        for name in names:
            if name in workers:
                assert site.stop(name) == 0, site.log(name)
                site.join(name, environment)
            else:
                site.serve(name, environment)
            site.until_connected(workers=2, clients=1)
            until_another_round()

    with ThreadPoolExecutor(1) as thread:
        load = thread.submit(keep_busy)
        try:
            replace([*NAMES, *workers])
            replace([*workers, *NAMES], old)
            replace([*NAMES, *workers])
        finally:
            is_upgraded.set()
        load.result()

    site.do("old-client", "begin", "last")
    assert site.stop("old-client") == 0
    site.join("new-client")
    site.until(lambda: site.command("upgrade", "--finalize").exit_code == 0)
    site.do("new-client", "finish", "last")
    assert site.document("upgrade")["format_level"] == NEWEST_LEVEL
    assert len({key for key, _ in site.calls()}) == len({tuple(call) for call in site.calls()})


def check_finalizing_excludes_the_release(site, old):
    is_older = f"reads only format level {OLDEST_LEVEL}"
    assert f"worker old-worker {is_older}" in site.refusal_to_finalize()
    assert site.stop("old-worker") == 0, site.log("old-worker")
    site.until_connected(workers=1, clients=2)
    assert f"client old-client {is_older}" in site.refusal_to_finalize()
    assert site.stop("old-client") == 0
    site.until_connected(workers=1, clients=1)
    site.until(lambda: site.command("upgrade", "--finalize").exit_code == 0)

    assert site.document("upgrade")["format_level"] == NEWEST_LEVEL
    site.do("new-client", "finish", "early")
    site.exchange_runs("new-client")
    for kind in ("worker", "client"):
        site.join(f"old-{kind}", old)
        assert site.stop(f"old-{kind}") != 0
        assert f"format level {NEWEST_LEVEL}, and this {kind}'s release" in site.log(f"old-{kind}")
