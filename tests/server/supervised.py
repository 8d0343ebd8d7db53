"""Run `fusee run --workers`, and ask `fusee cluster status` about its workers."""

from __future__ import annotations

import json
import subprocess
from contextlib import contextmanager
from pathlib import Path

from click.testing import CliRunner

from fusee import Engine
from fusee.cli.main import cli
from tests.support.children import ROOT, command, environment
from tests.support.waiting import wait_until

APP = "tests.server.supervised_app:job"


def fusee(*arguments):
    return CliRunner().invoke(cli, [str(one) for one in arguments])


def status(directory, *options):
    done = fusee("cluster", "status", "--dir", directory, "-o", "json", *options)
    return json.loads(done.stdout or "{}")


def balanced(directory, count, *options):
    """Wait until `count` workers have equal shares, and return their addresses by name."""
    found = {}

    def is_balanced():
        workers = (status(directory, *options).get("server") or {}).get("workers", [])
        found.clear()
        found.update({one["name"]: one["address"] for one in workers})
        shares = [len(one["leases"]) for one in workers]
        return len(shares) == count and sum(shares) == 64 and max(shares) - min(shares) <= 1

    wait_until(is_balanced, every_s=0.1)
    return found


def pid_of(address):
    return int(address.removeprefix("unix:"))


def has_ended(pid):
    state = subprocess.run(["ps", "-o", "stat=", "-p", str(pid)], capture_output=True, check=False)
    return state.stdout.strip()[:1] in (b"", b"Z")


@contextmanager
def supervised(directory: Path, count: int, *options: str, **variables: str):
    variables = {"FUSEE_DIR": str(directory), "FUSEE_WORKER_NAME": "w"} | variables
    with (
        directory.with_suffix(".log").open("w") as output,
        subprocess.Popen(
            command("fusee.cli", "run", APP, f"--workers={count}", *options),
            env=environment(**variables),
            cwd=ROOT,
            stderr=output,
        ) as process,
    ):
        try:
            yield process
        finally:
            process.kill()


def client(directory):
    return Engine.open(f"fusee+unix://{directory}/server.sock")
