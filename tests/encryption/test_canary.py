"""No user data appears in files, traffic, logs or command output when encryption is on.

Each test also runs without a key. It must then find the canaries, which proves that it looks in the
right places.
"""

from __future__ import annotations

import asyncio
import logging

import pytest

from fusee import BackupConfig, Engine, EngineConfig
from fusee.testing import Replayer
from tests.encryption.canaries import (
    KEY,
    LOGGED,
    SENT,
    STORED,
    WORKFLOWS,
    canaries_in,
    canaries_in_files,
    canary,
    exercise,
)
from tests.encryption.groups import keyed_replicas
from tests.support.aio import in_loop

RUNS = (
    "everything/1",
    "everything/2",
    "child",
    "waiter",
    "failing",
    "held",
    "ended",
    "stopped",
    "repeated",
)
both = pytest.mark.parametrize("key", [KEY, None], ids=["encrypted", "control"])


def inspect(command, *options) -> set[str]:
    """Return the canaries in the output of the commands that show runs."""
    calls = [("list",), ("list", "-o", "json"), ("tree", "everything", "-o", "json")]
    calls += [("show", run, "--journal", "-o", form) for run in RUNS for form in ("table", "json")]
    results = [command("runs", *call, *options) for call in calls]
    assert [result.stderr for result in results if result.exit_code] == []
    return canaries_in("".join(result.stdout + result.stderr for result in results))


@both
@in_loop
async def test_a_directory_its_export_its_log_lines_and_commands(
    key, tmp_path, key_file, command, caplog
):
    caplog.set_level(logging.DEBUG, "fusee")
    data, export = tmp_path / "data", tmp_path / "export"
    with_key = ("--key-file", key_file)

    async with Engine.open(data, workflows=WORKFLOWS, key=key) as engine:
        await exercise(engine)
        live = await asyncio.to_thread(inspect, command, "--dir", data)
        live_with_key = await asyncio.to_thread(inspect, command, "--dir", data, *with_key)
    offline = inspect(command, "--dir", data)
    assert command("export", export, "--dir", data).exit_code == 0

    shown = {"result", "step-input", "step-error", "memo", "status", "run-error", "cancel-reason"}
    assert live_with_key >= shown | {"held-error"}
    assert inspect(command, "--dir", data, *with_key) >= shown
    if key is None:
        assert canaries_in_files(data) == canaries_in_files(export) == STORED
        assert canaries_in(caplog.text) == LOGGED
        assert live & offline >= shown
    else:
        assert canaries_in_files(data) == canaries_in_files(export) == set()
        assert canaries_in(caplog.text) == live == offline == set()


@pytest.mark.slow
@both
@in_loop
async def test_a_backup(key, tmp_path, command):
    pytest.importorskip("obstore")
    data, archive = tmp_path / "data", tmp_path / "archive"
    archive.mkdir()
    config = EngineConfig(dir=data, backup=BackupConfig(url=archive))

    async with Engine.open(config=config, workflows=WORKFLOWS, key=key) as engine:
        await exercise(engine)
        done = await asyncio.to_thread(command, "backup", "now", "--dir", data)
        assert done.exit_code == 0, done.stderr
    restored = command("backup", "restore", tmp_path / "restored", "--url", archive)

    assert restored.exit_code == 0, restored.stderr
    assert canaries_in_files(tmp_path / "restored") == (set() if key else STORED)
    assert not key or canaries_in_files(archive) == set()


@pytest.mark.slow
@pytest.mark.real
@both
@in_loop
async def test_the_traffic_and_the_disks_of_a_group(key, tmp_path, key_file, command):
    (tmp_path / "group").mkdir()
    async with keyed_replicas(tmp_path / "group", WORKFLOWS, [key] if key else []) as group:
        backup = await group.backup()
        seed = ("--seed", group.addresses[backup])

        await exercise(group.engines[backup])
        without_key = await asyncio.to_thread(inspect, command, *seed)
        with_key = await asyncio.to_thread(inspect, command, *seed, "--key-file", key_file)
        signal = ("runs", "signal", "waiter", "note", f'"{canary("keyless")}"')
        signalled = await asyncio.to_thread(command, *signal, *seed)

    sent = set().union(*map(canaries_in, map(bytes, group.traffic)))
    assert {"result", "held-error"} <= with_key
    assert signalled.exit_code == (8 if key else 0)
    if key is None:
        assert sent >= STORED | SENT | {"keyless"}
    else:
        assert sent == without_key == canaries_in_files(tmp_path / "group") == set()


@pytest.mark.slow
@pytest.mark.real
@in_loop
async def test_an_export_replays_with_the_key_or_once_it_is_decrypted(tmp_path, key_file, command):
    data, encrypted, plain = tmp_path / "data", tmp_path / "encrypted", tmp_path / "plain"
    async with Engine.open(data, workflows=WORKFLOWS, key=KEY) as engine:
        await exercise(engine)
    workflows = WORKFLOWS[:-1]  # The last one is always held.

    exported = command("export", encrypted, "--dir", data)
    refused = command("export", plain, "--dir", data, "--decrypt")
    decrypted = command("export", plain, "--dir", data, "--decrypt", "--key-file", key_file)
    keyless = command("replay", encrypted, "tests.encryption.canaries:waiter", "--hash-seeds", 1)

    assert "payloads are encrypted (key " in exported.stdout
    assert (refused.exit_code, decrypted.exit_code, keyless.exit_code) == (2, 0, 8)
    assert canaries_in_files(plain) == STORED
    for replays in (
        Replayer(workflows, key=key_file).replay_dir(encrypted),
        Replayer(workflows).replay_dir(plain),
    ):
        assert replays.different == {}
        assert replays.same >= 10
