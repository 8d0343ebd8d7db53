"""`fusee cluster compact` on real processes, in each mode, and with kills at each stage."""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import subprocess
import sys
import urllib.request
from contextlib import closing, contextmanager

import pytest
from click.testing import CliRunner

from cluster.local.ports import free_ports
from fusee.base.format_levels import OLDEST_LEVEL
from fusee.base.limits import MIB
from fusee.cli.main import cli
from fusee.store.checkpoint.export import StoreBuilder, read_chunks
from fusee.store.location import FileLocation
from tests.support import children
from tests.support.groups.clusters import NAMES, found
from tests.support.groups.order_group import HANG_S, OrderGroup
from tests.support.release import (
    release_environment,
    unpack_release,
)
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.real, pytest.mark.slow]

FLOOD = 200
KEPT = "Customer = 'kept'"
RELEASED_PROGRAM = """
import asyncio, os, sys, fusee

@fusee.workflow
async def note(ctx: fusee.Context, text: str) -> int:
    return len(text)

async def main(directory, task):
    async with fusee.Engine.open(directory, workflows=[note]) as engine:
        if task == "flood":
            for number in range(40):
                await engine.run(note, f"note-{number}", os.urandom(20_000).hex())
            await engine.count()
            for number in range(1, 40):
                await engine.delete(f"note-{number}")
        assert await engine.get(note, "note-0").result() == 40_000
        assert await engine.run(note, task, "abc") == 3

asyncio.run(main(*sys.argv[1:]))
"""


def run(*arguments):
    return CliRunner().invoke(cli, list(map(str, arguments)), env={"FUSEE_DIR": ""})


class Shop(OrderGroup):
    """Processes of `customer_app` and of `fusee server`. One name means a standalone directory."""

    def __init__(self, directory, names, *, has_servers=False, worker_settings=None, **settings):
        super().__init__(directory, names)
        self.worker_settings = worker_settings or {}
        self.names, self.has_servers, self.settings = names, has_servers, settings
        self.target = ["--seed", self.seeds] if len(names) > 1 else ["--dir", directory / "a"]
        self.ports = dict(zip(names, free_ports(len(names)), strict=True))

    def launch(self, name, *watched):
        settings = {"dir": str(self.directory / name), **self.settings}
        if len(self.names) > 1:
            settings |= {"cluster.me": name, "cluster.silence_timeout": "5s"}
            settings |= {f"cluster.replicas.{one}": at for one, at in self.addresses.items()}
        command = ["-m", "tests.support.apps.customer_app", *watched]
        if self.has_servers:
            command = ["-m", "fusee.cli", "server", "--listen", f"127.0.0.1:{self.ports[name]}"]
        self._launch(name, command, settings)

    def _launch(self, name, command, settings):
        path = self.directory / f"{name}.toml"
        path.write_text("".join(f"{key} = {json.dumps(one)}\n" for key, one in settings.items()))
        self.start_python(name, command, children.environment(FUSEE_CONFIG=str(path)))

    def begin(self):
        """Start all processes, and return the name of one that runs the application."""
        if len(self.names) > 1:
            found(self.directory, self.addresses)
        for name in self.names:
            self.launch(name)
        if self.has_servers:
            url = "fusee://" + ",".join(f"127.0.0.1:{port}" for port in self.ports.values())
            settings = {"dir": url, **self.worker_settings}
            self._launch("worker", ["-m", "tests.support.apps.customer_app"], settings)
        self.until_healthy()
        return "worker" if self.has_servers else "a"

    def reopen(self, name, *watched):
        self.launch(name, *watched)
        self.until(lambda: [str(self.processes[name].pid)] in self.printed("open"))
        self.until_healthy()

    def command(self, *arguments):
        return run("cluster", *arguments, *self.target)

    def flood(self, name, runs=FLOOD):
        self.tell(name, f"flood {runs}")
        self.until(lambda: ["flood"] in self.printed("done"))

    def delete_flood(self, query="Customer = 'flood'"):
        done = run("runs", "delete", "--query", query, "--rate", 1000, "--yes", *self.target)
        assert done.exit_code == 0, done.output

    def count(self, query):
        done = run("runs", "count", "--query", query, "-o", "json", *self.target)
        assert done.exit_code == 0, done.output
        return json.loads(done.stdout)["total"]

    def begin_compacting(self, *options):
        command = ["-m", "fusee.cli", "cluster", "compact", *options, *map(str, self.target)]
        self.start_python("command", command)

    def check_orders(self):
        """Each order that has returned its result is still completed."""
        results = {words[0] for words in self.printed("result")}
        done = run("runs", "list", "--workflow", "order", "-o", "tsv", *self.target)
        completed = {line.split("\t")[0] for line in done.stdout.split("\n") if "completed" in line}
        assert results
        assert results <= completed


@contextmanager
def shop(directory, names=("a",), **options):
    made = Shop(directory, names, **options)
    try:
        yield made
    finally:
        for name in list(made.processes):
            made.kill(name)


def store_bytes(directory):
    return sum(
        path.stat().st_size for path in directory.glob("runs*.db*") if "-shm" not in path.name
    )


def fresh_bytes(directory, scratch):
    """Read and verify each row of a closed store, and return the size of a store built of them."""
    scratch.mkdir()
    builder = StoreBuilder(FileLocation(scratch))
    with closing(FileLocation(directory).connect()) as connection:
        assert connection.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
        for chunk in read_chunks(connection):
            builder.add(chunk)
    builder.finish().close()
    return store_bytes(scratch)


def free_of(status):
    holders = status.get("replicas") or [status["standalone"]]
    return min(one["store"]["free_bytes"] for one in holders)


@pytest.mark.parametrize("names", [("a",), NAMES], ids=["standalone", "group"])
@pytest.mark.parametrize("has_servers", [False, True], ids=["engine", "server"])
def test_the_space_of_a_deleted_flood_returns_while_runs_go_on(tmp_path, names, has_servers):
    with shop(tmp_path, names, has_servers=has_servers) as group:
        application = group.begin()
        group.flood(application)
        group.delete_flood()
        wait_until(lambda: group.document("status"), lambda it: free_of(it) > 6 * MIB, every_s=0.1)
        assert re.search(
            r"store +[\d.]+ MiB.* free +[\d.]+ MiB of it", group.command("status").stdout
        )
        group.tell(application, "load order")
        group.until(lambda: group.printed("result"))

        done = group.document("compact", "--trim-log")

        assert len(done["stores"]) == len(names)
        assert all(one["size_bytes"] < one["size_before_bytes"] / 4 for one in done["stores"])
        before = len(group.printed("result"))
        group.until(lambda: len(group.printed("result")) > before)
        group.until_healthy()
        for name in list(group.processes):
            group.kill(name)
        for name in names:
            assert not (tmp_path / name / "segment-000000000001").exists()
            assert "was not compacted" not in group.log(name)
            group.launch(name)
        wait_until(lambda: group.count(KEPT) == FLOOD // 8, retry_on=AssertionError, every_s=0.1)
        group.check_orders()


def test_the_primary_is_compacted_last_and_as_a_backup(tmp_path):
    with shop(tmp_path, NAMES) as group:
        group.begin()
        primary = group.document("status")["primary"]["name"]

        done = group.command("compact")

        steps = re.findall(r"compacting (\w):|asking (\w) to hand over", done.stderr)
        assert steps[2:] == [("", primary), (primary, "")]
        assert done.stdout.count("the run store has") == 3


def runbook_commands():
    runbook = (children.ROOT / "docs/monitoring.md").read_text().split("### FuseeDiskWillFill")[1]
    return re.findall(r"^ +fusee (.*)", runbook.split("###")[0], re.MULTILINE)


def follow(group, line):
    words = re.findall(r'"([^"]*)"|(\S+)', line.replace("now - 1d", "now"))
    arguments = [(quoted or word).replace("WORKFLOW", "note") for quoted, word in words]
    done = run(*arguments, *group.target)
    assert done.exit_code == 0, done.output


@pytest.mark.manual
@pytest.mark.parametrize(
    ("names", "has_servers"),
    [(("a",), True), (NAMES, True), (NAMES, False)],
    ids=["server", "group of servers", "group of engines"],
)
def test_the_runbook_frees_the_encrypted_stores_of_the_other_modes(tmp_path, names, has_servers):
    assert run("keys", "add", tmp_path / "keys").exit_code == 0
    status, delete, compact = runbook_commands()
    key = {"encryption_key_file": str(tmp_path / "keys")}
    settings = {"worker_settings": key} if has_servers else key
    with shop(tmp_path, names, has_servers=has_servers, **settings) as group:
        group.flood(group.begin())
        follow(group, status)
        follow(group, f"{delete} --yes")
        before = {name: store_bytes(tmp_path / name) for name in names}

        follow(group, compact)

        assert group.count("workflow = 'note'") == 0
        for name in names:
            assert store_bytes(tmp_path / name) < before[name] / 10


@pytest.mark.manual
@pytest.mark.parametrize("is_running", [True, False], ids=["running", "closed"])
def test_the_runbook_frees_an_encrypted_store_without_its_key(tmp_path, is_running):
    assert run("keys", "add", tmp_path / "keys").exit_code == 0
    status, delete, compact = runbook_commands()
    (port,) = free_ports(1)
    settings = {"encryption_key_file": str(tmp_path / "keys"), "health": f"127.0.0.1:{port}"}

    def metric(name):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://127.0.0.1:{port}/metrics") as page:
            found = re.search(rf"^{name}\S* (\S+)$", page.read().decode(), re.MULTILINE)
        return float(found[1]) if found else 0

    with shop(tmp_path, **settings) as group:
        group.flood(group.begin())
        follow(group, status)
        follow(group, f"{delete} --yes")
        assert group.stop("a") == 0
        if is_running:
            group.reopen("a")
            wait_until(lambda: metric("fusee_store_free_bytes") > 6 * MIB, every_s=0.1)
            assert metric("fusee_store_size_bytes") > metric("fusee_store_free_bytes")
        before = store_bytes(tmp_path / "a")

        follow(group, compact)

        assert store_bytes(tmp_path / "a") < before / 10


@pytest.fixture(scope="module")
def flooded(tmp_path_factory):
    """A closed directory whose remaining runs take more than one step of the rewrite."""
    place = tmp_path_factory.mktemp("flooded")
    with shop(place) as group:
        group.flood(group.begin(), 800)
        group.delete_flood("Customer = 'flood' AND id < 'note-4'")
        runs = group.count("workflow = 'note'")
        assert group.stop("a") == 0
    return place / "a", runs


@pytest.mark.parametrize(
    ("function", "nth"),
    [
        ("Rewriter._copy", 1),
        ("Rewriter._check", 1),
        ("Rewriter._check_wanted", 3),  # A part of the copy is in the WAL.
        ("Rewriter._remove_copy", 2),
        ("Database.truncate_wal", 1),
        ("paced_fill", 3),
        ("LogWriter.roll", 1),
        ("StandaloneLog.trim", 1),
        ("retire_segment", 1),
        ("SegmentWriter.note_emptied", 1),
    ],
)
def test_a_kill_at_any_stage_loses_nothing(tmp_path, flooded, function, nth):
    directory, runs = tmp_path / "a", flooded[1]
    shutil.copytree(flooded[0], directory)
    with shop(tmp_path) as group:
        group.reopen("a", "kill", function, str(nth))
        group.tell("a", "load order")
        group.until(lambda: group.printed("result"))
        group.begin_compacting("--trim-log")

        group.until(lambda: group.printed("reached"))
        assert group.stop("a") == -signal.SIGKILL
        group.kill("command")

        group.reopen("a")
        assert not list(directory.glob("*.new"))
        assert group.count("workflow = 'note'") == runs
        group.check_orders()
        assert group.command("compact", "--trim-log").exit_code == 0
        assert group.stop("a") == 0
    assert store_bytes(directory) < 1.3 * fresh_bytes(directory, tmp_path / "fresh")
    assert run("log", "inspect", directory).exit_code == 0


def test_a_close_interrupts_a_compaction(tmp_path, flooded):
    shutil.copytree(flooded[0], tmp_path / "a")
    with shop(tmp_path) as group:
        group.reopen("a", "pause", "Rewriter._check_wanted", "3")
        group.begin_compacting()
        group.until(lambda: group.printed("reached"))
        group.kill("command")

        assert group.stop("a") == 0

        assert store_bytes(tmp_path / "a") >= store_bytes(flooded[0])
        assert not list((tmp_path / "a").glob("*.new*"))
        group.reopen("a")
        assert group.count("workflow = 'note'") == flooded[1]


def test_a_killed_backup_and_an_interrupted_command_leave_a_group_that_serves(tmp_path):
    with shop(tmp_path, NAMES) as group:
        group.flood(group.begin())
        group.delete_flood()
        primary = group.document("status")["primary"]["name"]
        first, second = (name for name in NAMES if name != primary)
        for name, action in ((first, "kill"), (second, "pause")):
            assert group.stop(name) == 0
            if name == first:
                refused = group.command("compact")
            group.reopen(name, action, "Rewriter._remove_copy", "2")
        assert refused.exit_code == 5
        assert first in refused.stderr
        assert "begun to compact" not in group.log(second) + group.log(primary)
        group.tell(primary, "load order")

        group.begin_compacting()
        group.until(lambda: group.printed("reached"))
        assert group.stop(first) == -signal.SIGKILL
        group.launch(first)
        group.until(lambda: len(group.printed("reached")) == 2)
        group.processes["command"].send_signal(signal.SIGINT)
        assert group.stop("command") == 130

        # The paused replica still compacts, so no other may begin.
        before = len(group.printed("result"))
        group.until(lambda: len(group.printed("result")) > before + 3)
        group.begin_compacting("--trim-log")
        group.until(lambda: f"waiting: {second} is still compacting" in group.log("command"))
        assert "begun to compact" not in group.log(primary)
        group.tell(second, "resume")
        assert group.stop("command") == 0, group.log("command")
        assert group.count(KEPT) == FLOOD // 8
        group.check_orders()


def test_a_reader_delays_the_end_and_no_run(tmp_path):
    with shop(tmp_path) as group:
        group.flood(group.begin())
        group.delete_flood()
        with closing(FileLocation(tmp_path / "a").connect()) as reader:
            reader.execute("BEGIN")
            chunks = read_chunks(reader)
            next(chunks)
            group.begin_compacting()

            group.until(lambda: "waits for a reader of the run store" in group.log("command"))
            group.tell("a", "load order")
            group.until(lambda: group.count("workflow = 'order' AND status = 'completed'"))
            assert list(chunks)

        assert group.stop("command") == 0
        assert (tmp_path / "a/runs.db").stat().st_size < 2 * MIB


@pytest.mark.skipif(sys.platform != "linux" or os.geteuid() != 0, reason="mounting needs root")
def test_a_disk_without_room_is_refused(tmp_path, flooded):
    used_mib = sum(path.stat().st_size for path in flooded[0].iterdir()) // MIB
    place = tmp_path / "small"
    place.mkdir()
    mount = ["mount", "-t", "tmpfs", "-o", f"size={used_mib + 205}m", "fusee-test", place]
    if subprocess.run(mount, check=False, capture_output=True).returncode:
        pytest.skip("cannot mount a file system here")
    try:
        shutil.copytree(flooded[0], place / "a")
        before = store_bytes(place / "a")

        done = run("cluster", "compact", "--dir", place / "a")

        assert done.exit_code == 5
        assert re.search(r"lacks room: a compaction needs 2\d\d MiB of free space", done.stderr)
        assert store_bytes(place / "a") == before
    finally:
        subprocess.run(["umount", place], check=True)


def test_a_group_of_the_previous_release_is_compacted_before_its_upgrade_is_final(tmp_path):
    release = release_environment(unpack_release(tmp_path / "release"))
    with shop(tmp_path, NAMES) as group:
        for name in NAMES:
            group.start(name, release)
        group.until_blank(*NAMES)
        init = [sys.executable, "-m", "fusee.cli", "cluster", "init", "--seed", group.seeds]
        subprocess.run(init, env=release, check=True, capture_output=True, timeout=HANG_S)

        def restart(name, environment=None):
            group.until_healthy()
            assert group.stop(name) == 0
            group.start(name, environment)
            group.until_healthy()

        def finish_orders(prefix):
            group.tell("a", f"load {prefix}")
            group.until(lambda: f"{prefix}-3" in group.results())

        finish_orders("old")
        restart("a")
        restart("b")

        done = group.command("compact", "--trim-log")

        assert done.exit_code == 0, done.output
        assert group.document("status")["format_level"] == OLDEST_LEVEL
        for name in NAMES:
            restart(name, release)
        finish_orders("back")
        group.check_orders()
        assert "damaged" not in group.logs()


def test_a_release_opens_its_closed_directory_after_a_compaction(tmp_path):
    release = release_environment(unpack_release(tmp_path / "release"))
    program = [sys.executable, "-c", RELEASED_PROGRAM, tmp_path / "a"]
    subprocess.run([*program, "flood"], env=release, check=True, timeout=HANG_S)
    before = store_bytes(tmp_path / "a")

    done = run("cluster", "compact", "--trim-log", "--dir", tmp_path / "a")

    assert done.exit_code == 0, done.output
    assert store_bytes(tmp_path / "a") < before / 4
    subprocess.run([*program, "check"], env=release, check=True, timeout=HANG_S)


def test_the_log_of_a_closed_directory_is_kept_for_its_backup(tmp_path):
    with shop(tmp_path, **{"backup.url": str(tmp_path / "backup")}) as group:
        group.begin()
        group.until((tmp_path / "a/backup-seen").exists)
        assert group.stop("a") == 0

        refused = group.command("compact", "--trim-log")

        assert refused.exit_code == 5
        assert "has a backup, which may still need the log" in refused.stderr
        assert group.command("compact").exit_code == 0
