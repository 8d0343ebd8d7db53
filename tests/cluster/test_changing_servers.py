"""A group of servers with TLS shrinks and changes its addresses, and its workers follow it."""

from __future__ import annotations

import subprocess
import sys
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from fusee.cli.main import cli
from tests.support.children import environment
from tests.support.groups.clusters import free_addresses
from tests.support.groups.order_group import OrderGroup

pytestmark = [pytest.mark.real, pytest.mark.slow]


class Servers(OrderGroup):
    def __init__(self, directory):
        super().__init__(directory, "abcde")
        self.listen = free_addresses("abcde")
        self.tls = directory / "tls"
        CliRunner().invoke(cli, ["cluster", "certs", str(self.tls), *"abcde", "--cluster", "fusee"])

    def serve(self, name):
        replicas = ",".join(f"{one}={address}" for one, address in self.addresses.items())
        config = self.directory / f"{name}.toml"
        config.write_text(
            f'dir = "{self.directory / name}"\n'
            f'[server]\nlisten = "{self.listen[name]}"\nlease = 60\nplain = true\n'
            f'[cluster]\nme = "{name}"\nreplicas = "{replicas}"\ncertificates = "{self.tls}"\n'
        )
        self.start_python(name, ["-m", "fusee.cli", "--config", str(config), "server"])

    def join(self, name):
        url = "fusee://" + ",".join(self.listen.values())
        arguments = [str(self.directory / name), url, name.split("-")[-1]]
        self.start_python(name, ["-m", "tests.support.apps.order_worker", *arguments])

    def do(self, name, command, prefix):
        self.tell(name, f"{command} {prefix}")
        process = self.processes[name]
        self.until(lambda: [command, prefix] in self.printed("done") or process.poll() is not None)
        assert process.poll() is None, self.logs()

    def command(self, *arguments):
        """Run a command on the host of c, whose configuration has the seeds and certificates."""
        config = str(self.directory / "c.toml")
        done = subprocess.run(
            [sys.executable, "-m", "fusee.cli", "--config", config, "cluster", *arguments],
            env=environment(),
            capture_output=True,
            text=True,
            check=False,
        )
        return SimpleNamespace(exit_code=done.returncode, stdout=done.stdout)


@pytest.fixture
def site(tmp_path):
    servers = Servers(tmp_path)
    yield servers
    for name in list(servers.processes):
        servers.kill(name)


def test_open_runs_survive_a_shrink_and_a_change_of_all_addresses(site):
    for name in "abcde":
        site.serve(name)
    site.until_blank(*"abcde")
    site.until(lambda: site.command("init").exit_code == 0)
    site.join("first-worker")
    site.join("client")
    site.until_healthy()
    site.do("client", "begin", "before-shrinking")

    site.until(lambda: site.command("shrink", "--remove", "a,b").exit_code == 0)

    site.do("client", "finish", "before-shrinking")  # Its URL names the removed servers first.
    site.do("client", "begin", "before-moving")

    for name in ("client", "first-worker"):
        assert site.stop(name) == 0
    for name in "abcde":
        site.kill(name)
    site.addresses, site.listen = free_addresses("cde"), free_addresses("cde")
    for name in "cde":
        site.serve(name)
    pairs = [f"{name}={address}" for name, address in site.addresses.items()]

    site.until(lambda: site.command("set-address", *pairs).exit_code == 0)

    for name in "cde":
        site.kill(name)
        site.serve(name)
    site.join("second-worker")
    site.do("second-worker", "finish", "before-moving")
    assert {one["name"]: one["address"] for one in site.document("status")["replicas"]} == (
        site.addresses
    )
