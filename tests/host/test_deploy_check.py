"""The deploy check of a hosted program, in each mode."""

import json
import time

import pytest

from cluster.local.ports import free_ports
from tests.host.driver import Program
from tests.host.test_groups import command, wait_until_it_waits
from tests.support.groups.probes import probe
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.real, pytest.mark.slow]


def order_of(build):
    async def order(ctx):
        first = await ctx.step("screen" if build == "bad" else "reserve", lambda *_: build)
        await ctx.op("wait", name="go")
        return [first, build]

    return order


class Deployed(Program):
    """A program that checks its build."""

    def __init__(self, build, directory, **settings):
        self.health = f"127.0.0.1:{free_ports(1)[0]}"
        settings |= {"build": build, "deploy_check": True, "health": self.health}
        super().__init__([order_of(build)], dir=str(directory), settings=settings)

    def verdict(self):
        def read():
            found = json.loads(probe(self.health, "/deployz.json")[1]).get("deploy_check")
            return found and found["state"] != "checking" and found

        found = wait_until(read)
        return found["state"], found["checked_runs"]

    def is_ready(self):
        return probe(self.health, "/readyz")[0] == 200

    def start_order(self):
        self.start(self.workflows["order"], "o")
        wait_until_it_waits(self, "o")

    def finish_order(self):
        self.call("POST", "/runs/o/signals/go")
        return self.result("o")


@pytest.fixture
def deploy():
    programs = []

    def start(*arguments, kind=Deployed, **settings):
        programs.append(kind(*arguments, **settings))
        return programs[-1]

    yield start
    for program in programs:
        program.kill()


def check_refusal(bad):
    assert bad.verdict() == ("failed", 1)
    assert not bad.is_ready()
    assert not bad.call("GET", "/runs/o")["held"]
    assert not bad.attempts
    assert bad.close() == 0


def test_a_bad_replica_is_not_ready_and_a_good_one_takes_over(deploy, tmp_path):
    replicas = {me: f"127.0.0.1:{port}" for me, port in zip("abc", free_ports(3), strict=True)}
    seeds = "--seed=" + ",".join(replicas.values())

    def replica(me, build):
        cluster = {"me": me, "replicas": replicas, "silence_timeout": "10s"}
        return deploy(build, tmp_path / me, cluster=cluster)

    old = [replica(me, "old") for me in replicas]
    command("cluster", "init", seeds)
    wait_until(lambda: all(one.is_ready() for one in old))
    old[2].start_order()
    old[2].close()

    check_refusal(replica("c", "bad"))
    good = replica("c", "good")

    assert good.verdict() == ("passed", 1)
    wait_until(good.is_ready)
    command("cluster", "failover", "--to", "c", "--yes", seeds)
    assert good.finish_order() == ["old", "good"]


def test_a_bad_worker_is_not_ready_and_a_good_one_takes_over(deploy, url):
    old = deploy("old", url, wait="ready")
    old.start_order()

    check_refusal(deploy("bad", url))
    good = deploy("good", url)

    assert good.verdict() == ("passed", 1)
    old.close()
    assert good.finish_order() == ["old", "good"]


class Straying(Deployed):
    """It reports a call outside a turn for the first run that it loads, which is the check's."""

    copy = None

    def _take(self, kind, message):
        if kind == "turn" and self.copy in (None, message["run"]):
            self.copy = message["run"]
            self.send("stray", run=self.copy)
            time.sleep(0.02)  # The check's slice ends, so the host takes the report in its pause.
        super()._take(kind, message)


@pytest.mark.parametrize("mode", ["standalone", "worker"])
def test_a_stray_call_of_a_checked_copy_holds_no_run(deploy, mode, request, tmp_path, capfd):
    directory = request.getfixturevalue("url") if mode == "worker" else tmp_path
    old = deploy("old", directory, wait="ready")
    old.start_order()
    if mode == "standalone":
        old.close()

    new = deploy("new", directory, kind=Straying)

    assert new.verdict() == ("passed", 1)
    old.close()
    assert new.finish_order() == ["old", "new"]
    assert "is held" not in capfd.readouterr().err


def test_a_fault_without_a_line_names_no_file_of_the_host(deploy, open_host, tmp_path):
    async def order(ctx):
        pass

    old = deploy("old", tmp_path)
    old.start_order()
    old.close()

    refusal = str(open_host([order], dir=str(tmp_path), settings={"deploy_check": True}).first)

    assert "but the code returned" in refusal
    assert ".py:" not in refusal
