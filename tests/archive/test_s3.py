"""A group of real processes backs up to a real S3 server, is lost, and is restored."""

from __future__ import annotations

import asyncio
import json
import shutil
import subprocess
import sys
from contextlib import contextmanager

import pytest

from fusee import Engine
from fusee.archive.client_settings import StoreAddress
from fusee.archive.objects import open_objects
from fusee.base.durations import instant
from fusee.io.wal.read_only import read_whole
from fusee.log.batch import DATA, sections
from fusee.offline.directory import closed_directory
from fusee.record.group import CLOSES, decode_section
from fusee.runtime.config_loader import load_config
from tests.archive.helpers import archived, document, fusee, runs_in
from tests.archive.shop import WORKFLOWS, order
from tests.support import children
from tests.support.groups.clusters import NAMES, free_addresses
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.real, pytest.mark.slow]


class Group:
    """Three processes of `tests.archive.shop`."""

    def __init__(self, folder):
        self.folder = folder
        self.addresses = free_addresses()
        self.seed = "--seed", ",".join(self.addresses.values())
        self.processes = {}

    def start(self, name, *options):
        replicas = ",".join(f"{one}={address}" for one, address in self.addresses.items())
        variables = children.environment(
            FUSEE_DIR=str(self.folder / name),
            FUSEE_CLUSTER_ME=name,
            FUSEE_CLUSTER_REPLICAS=replicas,
        )
        with (self.folder / f"{name}.out").open("ab") as out:
            command = [sys.executable, "-m", "tests.archive.shop", *options]
            self.processes[name] = subprocess.Popen(
                command, env=variables, stdin=subprocess.PIPE, stdout=out, stderr=out
            )

    def kill(self, name):
        self.processes[name].kill()
        self.processes.pop(name).communicate()

    def printed(self, word):
        texts = [path.read_text() for path in self.folder.glob("*.out")]
        lines = [line.split() for text in texts for line in text.split("\n")[:-1]]
        return [line[1:] for line in lines if line[:1] == [word]]

    def logs(self):
        return "\n".join(path.read_text()[-2000:] for path in self.folder.glob("*.out"))

    def until(self, claim):
        return wait_until(claim, every_s=0.1, details=self.logs)

    def init(self, *options):
        self.until(lambda: fusee("cluster", "init", *self.seed, *options).exit_code == 0)

    def primary(self):
        """Wait until the group is healthy, though perhaps paused, and return the primary's name."""

        def ask():
            done = fusee("cluster", "status", *self.seed, "-o", "json")
            if done.exit_code not in (0, 3):
                return None
            status = json.loads(done.stdout)
            return {one["code"] for one in status["reasons"]} <= {"restore_paused"} and status[
                "replicas"
            ]

        return next(one["name"] for one in self.until(ask) if one["role"] == "primary")

    def wait_for_orders(self, count):
        wanted = len(self.printed("acked")) + count
        self.until(lambda: len(self.printed("acked")) >= wanted)


@contextmanager
def group_in(folder):
    folder.mkdir(exist_ok=True)
    group = Group(folder)
    try:
        yield group
    finally:
        for name in list(group.processes):
            group.kill(name)


@pytest.fixture
def s3(s3_endpoint, credentials, monkeypatch, tmp_path):
    """Configure a backup for this process and its children."""
    address = StoreAddress(
        f"s3://backups/{tmp_path.name}", s3_endpoint, credentials_file=credentials
    )
    monkeypatch.setenv("FUSEE_BACKUP_URL", address.url)
    monkeypatch.setenv("FUSEE_BACKUP_ENDPOINT", s3_endpoint)
    monkeypatch.setenv("FUSEE_BACKUP_CREDENTIALS_FILE", str(credentials))
    monkeypatch.setenv("FUSEE_BACKUP_INTERVAL", "200ms")
    return open_objects(address)


def batches_of(directory):
    with closed_directory(directory) as device:
        return list(read_whole(device).batches)


def committed_runs(batches):
    """Return, for each run that these batches start, whether they also end it."""
    runs = {}
    for batch in batches:
        for _, section in sections(batch) if batch.kind == DATA else ():
            for group in decode_section(section):
                runs[group.workflow_id] = bool(group.marks & CLOSES)
    return runs


def test_a_lost_group_is_restored_to_exactly_what_it_had_committed(s3, tmp_path):
    with group_in(tmp_path / "lost") as group:
        for name in NAMES:
            group.start(name, "--load")
        group.init()
        for _ in range(2):
            group.primary()
            group.until(lambda: fusee("backup", "now", *group.seed).exit_code == 0)
            group.wait_for_orders(100)
            group.kill(primary := group.primary())
            group.wait_for_orders(50)
            group.start(primary, "--load")
        group.primary()
        acked = [name for name, _ in group.printed("acked")]
        committed_op = document("backup", "status", *group.seed)["committed_op"]
        group.until(lambda: document("backup", "status")["archived_op"] >= committed_op)
    # The replicas' own logs are the oracle. The longest of them has every committed batch.
    batches = max((batches_of(group.folder / name) for name in NAMES), key=len)
    assert len({batch.view for batch in batches}) >= 3
    shutil.rmtree(group.folder)

    (restorable,) = document("backup", "status")["ranges"]
    first, last = restorable["from_op"], restorable["to_op"]
    for op in (first, (3 * first + last) // 4, (first + last) // 2, last - 1, last):
        document("backup", "restore", f"op-{op}", "--to-op", op)
        assert runs_in(tmp_path / f"op-{op}") == committed_runs(batches[:op])
    ts_us = batches[(first + 2 * last) // 3].ts_us
    document("backup", "restore", "time", "--to-time", instant(ts_us).isoformat())
    assert runs_in(tmp_path / "time") == committed_runs(b for b in batches if b.ts_us <= ts_us)
    assert set(acked) <= set(runs_in(tmp_path / f"op-{last}"))
    assert document("backup", "verify")["op"] == last

    segments = sorted(key for page in s3.keys("") for key in page if "/log/" in key)
    key = segments[len(segments) // 2]
    s3.delete([key])
    damaged = fusee("backup", "verify")
    assert (damaged.exit_code, f"{s3.name_of(key)} is missing" in damaged.stderr) == (1, True)


def test_a_group_that_is_created_from_a_restore_is_paused_on_every_replica(s3, tmp_path):
    async def start_order():
        async with Engine.open("old", workflows=WORKFLOWS, config=load_config().config) as engine:
            await archived(engine)
            await engine.run(order, "a", 1)

    asyncio.run(start_order())
    document("backup", "restore", "new/a", "--to-op", 1)

    with group_in(tmp_path / "new") as group:
        for name in NAMES:
            group.start(name)
        group.init("--from", "a")
        for _ in range(2):
            primary = group.primary()
            assert document("backup", "now", *group.seed)
            assert document("backup", "status", *group.seed)["paused"]
            group.kill(primary)
            group.start(primary)
        group.primary()
        assert group.printed("called") == []

        assert document("backup", "resume", *group.seed) == {"was_paused": True}

        group.until(lambda: ["a/1/2"] in group.printed("called"))
        group.kill(group.primary())
        assert document("backup", "resume", *group.seed) == {"was_paused": False}
