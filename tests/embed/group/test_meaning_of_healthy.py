"""On a real group, the status is healthy exactly if starts and failovers work.

The simulator's health level draws many more cases. These add what it lacks: real threads, a real
backup, the command, the metrics and the web UI.
"""

from __future__ import annotations

import asyncio
import json
import threading
from contextlib import asynccontextmanager
from functools import partial
from random import Random

import pytest
from click.testing import CliRunner

from fusee import BackupConfig, Cluster, Context, Cron, Engine, FuseeError, Query, workflow
from fusee.cli.main import cli
from fusee.io.encryption.keys import cipher_of
from fusee.io.host.environment import Environment
from fusee.runtime.backends.replicated import open_replicated_backend
from fusee.runtime.backends.standalone import OpenProgress
from fusee.runtime.config import EngineConfig
from fusee.sdk.registry import Registry
from tests.encryption.canaries import KEY, OTHER_KEY
from tests.support.aio import in_loop, until
from tests.support.groups.clusters import NAMES, Replicas, found, free_addresses
from tests.support.problems import Surfaces

pytestmark = [pytest.mark.real, pytest.mark.slow]
TEXT = Query[None, str]("text")


@workflow
async def waits(ctx: Context, text: str) -> None:
    ctx.on_query(TEXT)(lambda: text)
    await ctx.wait_for("never")


@workflow
async def nested(ctx: Context, depth: int) -> int:
    return depth if depth == 2 else await ctx.child(nested, f"{ctx.info.id}-child", depth + 1)


DIFFERENCES = {
    "another key": ({"keys": [OTHER_KEY]}, "keys_differ"),
    "no backup": ({"backup": None}, "settings_differ"),
    "a lower limit": ({"child_depth": 1}, "settings_differ"),
    "less code": ({"workflows": [nested]}, "code_missing"),
    "a spare key": ({"keys": [KEY, OTHER_KEY]}, None),
    "fewer threads": ({"sync_threads": 1}, None),
}
"""What one replica may have, and the problem that the status must then name."""


class ConfiguredReplicas(Replicas):
    async def open(self, name, *, keys=(KEY,), workflows=(waits, nested), **settings):
        cluster = Cluster(name, self.addresses)
        around, opening = Environment(timing=self._timing), OpenProgress()
        settings = {"drain": 0.2, "health": self.health[name], "backup": self._backup, **settings}
        engine = Engine(
            partial(open_replicated_backend, self._directories / name, cluster, around, opening),
            Registry(workflows),
            EngineConfig(**settings),
            environment=around,
            opening=opening,
            joins_group=True,
            cipher=cipher_of(keys),
        )
        self.engines[name] = await engine.__aenter__()

    async def command(self, *arguments):
        seed = ["--seed", ",".join(self.addresses.values())]
        return await asyncio.to_thread(CliRunner().invoke, cli, [*arguments, *seed])

    async def codes(self):
        done = await self.command("cluster", "check", "-o", "json")
        return [one["code"] for one in json.loads(done.stdout or '{"reasons": []}')["reasons"]]


@asynccontextmanager
async def running_group(path):
    backup = BackupConfig(url=path / "backup", interval=0.05)
    group = ConfiguredReplicas(path, (), found(path), free_addresses(), backup=backup)
    try:
        await asyncio.gather(*(group.open(name) for name in NAMES))
        await group.engines["a"].start(waits, "old", "old")
        yield group
    finally:
        await asyncio.gather(*(group.close(name) for name in list(group.engines)))


async def takes_over_with_nothing_lost(group, name) -> bool:
    """Let a replica lead, and use all that the group could do before."""
    others = [engine.runtime.backend.thread for one, engine in group.engines.items() if one != name]
    for node in others:  # A replica with the wrong keys would otherwise hand back at once.
        node.note_stuck(True)
    while (primary := await group.primary()) != name:
        await group.hand_over(primary)
    try:
        for caller, engine in group.engines.items():
            assert await engine.run(nested, f"{name}-{caller}", 0) == 2
        caller = next(engine for other, engine in group.engines.items() if other != name)
        assert await caller.get(waits, "old").query(TEXT) == "old"
    except FuseeError:
        return False
    runtime = group.engines[name].runtime
    if (archive := runtime.archive_measurements) is None:
        return False
    op = runtime.core.log.committed_op
    await until(lambda: (archive.archived_op or 0) >= op, every_s=0.01)
    return True


@pytest.mark.parametrize("difference", DIFFERENCES)
@in_loop
async def test_the_status_says_whether_a_replica_could_take_over(tmp_path, difference):
    settings, code = DIFFERENCES[difference]
    async with running_group(tmp_path) as group:
        primary = await group.primary()
        odd = Random(difference).choice([name for name in NAMES if name != primary])
        await group.close(odd)
        await group.open(odd, **settings)
        await group.until_connected()

        port = int(group.health[odd].rpartition(":")[2])
        surfaces = Surfaces(group.engines[odd], port, "--seed", group.addresses[odd])
        await surfaces.agree_on(*filter(None, [code]))
        can_lose = await group.command("cluster", "check", "--can-lose", odd)

        assert can_lose.exit_code == 0, "the restart that fixes it must be allowed"
        assert await takes_over_with_nothing_lost(group, odd) == (code is None)


@workflow(name="report", version="1")
async def report_1(ctx: Context) -> None:
    pass


@workflow(name="report", version="2")
async def report_2(ctx: Context) -> None:
    pass


@pytest.mark.parametrize(
    ("version", "kept", "named"), [(None, (), "report,"), ("2", (report_1,), "report@2,")]
)
@in_loop
async def test_a_replica_that_lacks_the_code_of_an_active_schedule_is_reported_and_avoided(
    tmp_path, version, kept, named
):
    group = ConfiguredReplicas(tmp_path, (), found(tmp_path), free_addresses())
    code = {name: (waits, *(kept if name == "b" else (report_1, report_2))) for name in NAMES}
    try:
        await asyncio.gather(*(group.open(name, workflows=code[name]) for name in NAMES))
        await until(group.codes, lambda codes: not codes, every_s=0.05)
        while await group.primary() != "a":
            await group.command("cluster", "failover", "--to", "a", "--yes")
        schedules = group.engines["c"].schedules
        await schedules.options(version=version).put("nightly", Cron("0 0 29 2 *"), report_2)
        await until(group.codes, lambda codes: codes == ["code_missing"], every_s=0.05)

        said = await group.command("cluster", "check")
        drained = await group.command("node", "drain", "--replica", "a", "--timeout", "200")
        await schedules.pause("nightly")

        assert f"b lacks {named}" in said.stdout
        assert "c is now the primary" in drained.stdout
        await until(group.codes, lambda codes: not codes, every_s=0.05)
    finally:
        await asyncio.gather(*(group.close(name) for name in list(group.engines)))


@in_loop
async def test_a_drain_avoids_a_backup_whose_loop_is_blocked(tmp_path):
    release, addresses = threading.Event(), found(tmp_path)
    group = ConfiguredReplicas(tmp_path, (), addresses, free_addresses())
    apart = ConfiguredReplicas(tmp_path, (), addresses, group.health)

    async def hang():
        await apart.open("b")
        await until(is_asked_to_hang.is_set, every_s=0.01)
        release.wait()
        await apart.close("b")

    is_asked_to_hang = threading.Event()
    thread = threading.Thread(target=lambda: asyncio.run(hang()))
    thread.start()
    try:
        await asyncio.gather(group.open("a"), group.open("c"))
        await until(group.codes, lambda codes: not codes, every_s=0.05)
        while not group.engines["a"].runtime.controller.leads:
            await group.command("cluster", "failover", "--to", "a", "--yes")
        is_asked_to_hang.set()
        await until(group.codes, lambda codes: codes == ["replica_blocked"], every_s=0.2)

        refused = await group.command("cluster", "failover", "--to", "b", "--yes")
        drained = await group.command("node", "drain", "--replica", "a", "--timeout", "200")

        assert "it has a blocked event loop" in refused.stderr
        assert "c is now the primary" in drained.stdout
        assert await group.engines["a"].run(nested, "after", 0) == 2
    finally:
        is_asked_to_hang.set()
        release.set()
        await asyncio.gather(*(group.close(name) for name in list(group.engines)))
        await asyncio.to_thread(thread.join)
