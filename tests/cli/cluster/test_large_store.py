"""`cluster init --from` and `cluster replace` copy a run store between real processes.

The store has 8 MiB. To try a large one, and to see the commands' progress:

    FUSEE_TEST_STORE_MIB=2048 pytest -s -o timeout=0 tests/cli/cluster/test_large_store.py

That needs ten times as much space on the disk.
"""

from __future__ import annotations

import asyncio
import os
import shutil
import subprocess
import sys
from base64 import b85encode
from random import Random

import pytest

from bench.harness import filled
from bench.parked import id_of, impatient
from cluster.local.ports import free_ports
from fusee import Context, workflow
from fusee.base.limits import MIB
from fusee.store.location import FILE
from tests.support.children import ROOT, environment
from tests.support.trimmed_directories import trim

pytestmark = [pytest.mark.real, pytest.mark.slow]

STORE_BYTES = int(os.environ.get("FUSEE_TEST_STORE_MIB", "8")) * MIB
INPUT_BYTES = 8_192
RUNS = STORE_BYTES // INPUT_BYTES


@workflow
async def stores(ctx: Context, text: str) -> None:
    """Only keep a large input."""


def fill(directory):
    """Make a directory whose log is trimmed, so that other replicas must copy its store."""

    async def run_some():
        async with impatient(directory, [stores]) as engine:
            for number in range(filled.CUSTOMERS):
                text = b85encode(Random(number).randbytes(INPUT_BYTES)).decode()
                await engine.run(stores, id_of("stores", number), text)

    asyncio.run(run_some())
    state, runs = filled.read(directory)
    copies = filled.copies(runs, {"stores": RUNS}, state.last_started_us)
    filled.rebuild(directory, state, copies, RUNS)
    assert trim(directory) > 0
    assert (directory / FILE).stat().st_size >= STORE_BYTES


def test_a_group_is_created_from_a_store_and_a_replica_is_replaced(tmp_path):
    addresses = {name: f"127.0.0.1:{port}" for name, port in zip("abc", free_ports(3), strict=True)}
    config = tmp_path / "fusee.toml"
    members = "".join(f'{name} = "{address}"\n' for name, address in addresses.items())
    config.write_text(f"[cluster.replicas]\n{members}")
    command = sys.executable, "-m", "fusee.cli", "--config", str(config)
    processes = {}

    def start(name):
        variables = environment(FUSEE_DIR=str(tmp_path / name), FUSEE_CLUSTER_ME=name)
        words = *command, "run", f"{__name__}:stores"
        processes[name] = subprocess.Popen(words, cwd=ROOT, env=variables)

    def kill(name):
        process = processes.pop(name)
        process.kill()
        process.wait()

    def run(*words):
        variables = environment(FUSEE_DIR="")
        return subprocess.check_output((*command, *words), cwd=ROOT, env=variables, text=True)

    try:
        fill(tmp_path / "a")
        for name in addresses:
            start(name)
        assert "initialised" in run("cluster", "init", "--from", "a")
        run("cluster", "reconcile")

        kill("c")
        shutil.rmtree(tmp_path / "c")
        start("c")
        assert "replaced: c" in run("cluster", "replace", "c", "--with", addresses["c"], "--yes")

        kill("c")
        assert run("runs", "count", "--dir", str(tmp_path / "c")) == f"{RUNS}\n"
    finally:
        for name in list(processes):
            kill(name)
        shutil.rmtree(tmp_path)
