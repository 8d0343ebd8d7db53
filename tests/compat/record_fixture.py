"""Write the fixture of a format level with the package of the commit that introduced it.

    python -m tests.compat.record_fixture VERSION COMMIT [--replace]

If the version has a fixture already, as for a later release, the new one is named after the commit.
`--replace` overwrites it instead, which is right only until the version is released. It also puts
the commit into the table of docs/internals/formats.md.

A fixture holds a standalone directory that was closed, one that was killed, the directories of a
group that was killed, an export, and what that commit said of each run.
From format level 4 on, it also holds the runs of `level_4_runs`: in a killed directory, in an
encrypted one, and in the backup of the latter. From version 5 on, it holds the runs of
`level_5_runs`: in a killed directory, in its backup, and in an encrypted one that was closed. It
also holds a server's directory with stored calls. From version 6 on, it holds the runs of
`level_6_runs`: in a killed directory, and in an encrypted one that was closed. It also holds the
run of `hosted_runs`. From version 7 on, it holds the runs of `level_7_runs` in the same two ways.
From version 8 on, it holds the servers and the runs of `level_8_runs`, and from version 9 on
those of `level_9_runs`.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import logging
import os
import re
import shutil
import signal
import subprocess
import sys
import tarfile
import tempfile
from contextlib import AsyncExitStack
from pathlib import Path

import msgspec

from fusee import Cluster, Engine
from fusee.server import Server
from tests.compat import (
    hosted_runs,
    level_4_runs,
    level_5_runs,
    level_6_runs,
    level_7_runs,
    level_8_runs,
    level_9_runs,
)
from tests.compat import workflows as app
from tests.support.waiting import until

FIXTURES = Path(__file__).with_name("fixtures")
ADDRESSES = {"a": "127.0.0.1:20901", "b": "127.0.0.1:20902", "c": "127.0.0.1:20903"}
"""Fixed, because a group's directories name them. They are below the ports of `free_ports`."""
STORED_EARLY = {
    "completed": "",
    "failed": "fail",
    "cancelled": "cancel",
    "deleted": "",
    "parked": "wait",
    "with-unread-signal": "wait",
    "sender": "tell",
}
STORED_LATE = {"waiting": "wait", "sleeping": "sleep", "retrying": "retry", "in-step": "step"}
"""These begin just before the end, so a kill leaves them in the log and not in the run store."""
WORKFLOW_OF = {"mixed": app.mixed, "continued": app.counter, "chat": app.chat, "exact": app.exact}
"""The runs that are not of `checkout`. Fixtures have the last two from format level 3 on."""
CLOSED = (
    "closed",
    "encrypted",
    "encrypted-5",
    "server-5",
    "encrypted-6",
    "hosted-6",
    "encrypted-7",
    *level_8_runs.RECORDERS,
    *level_9_runs.RECORDERS,
)
KILLED = ("killed", "group", "level-4", "level-5", "level-6", "level-7")
PARKED_AFTER_S = 12
UPLOADED_AFTER_S = 5
"""By then a backup has the newest segments, and its head does not name them yet."""


def fusee_command(*arguments):
    subprocess.run([sys.executable, "-m", "fusee.cli", *map(str, arguments)], check=True)


def is_at_rest(info):
    """Tell whether a run of `checkout` has ended, or has reached the operation that it stays in."""
    return info.closed_at or any(
        op.kind in ("wait", "sleep") or op.name == "unfinished" or op.attempt == 2
        for op in info.pending
    )


async def start_runs(engine, states):
    for name, then in states.items():
        await engine.options(request_id=name).start(app.checkout, name, app.ORDER, then)
    for name in states:
        await until(engine.get(app.checkout, name).describe, is_at_rest, every_s=0.005)


async def record_runs(engine, report):
    """Bring runs into every state, and write down what the engine says of them."""
    await start_runs(engine, STORED_EARLY)
    await engine.start(app.mixed, "mixed", app.ORDER)
    await engine.start(app.counter, "continued", 0)
    await engine.start(app.chat, "chat")
    await engine.start(app.exact, "exact", app.BEFORE_SUMMER_TIME)
    await engine.delete("deleted")
    await asyncio.sleep(PARKED_AFTER_S)
    names = [*STORED_EARLY.keys() - {"deleted"}, *WORKFLOW_OF]
    said = {"mixed saw": await engine.get(app.mixed, "mixed").query(app.progress), "runs": {}}
    await start_runs(engine, STORED_LATE)
    for name in sorted([*names, *STORED_LATE]):
        run = engine.get(WORKFLOW_OF.get(name, app.checkout), name)
        info = msgspec.to_builtins(await run.describe())
        said["runs"][name] = {
            "info": {key: info[key] for key in ("ordinal", "status", "started_at", "closed_at")},
            "journal": msgspec.to_builtins(await run.journal()),
        }
    report.write_text(json.dumps(said, indent=1))


async def write_level_4(kind, place):
    settings = {"key": level_4_runs.KEY, "backup": place / "backup"} if kind == "encrypted" else {}
    workflows = level_4_runs.WORKFLOWS
    async with Engine.open(place / kind, workflows=workflows, drain=0, **settings) as engine:
        (place / f"{kind}.json").write_text(json.dumps(await level_4_runs.record_runs(engine)))
        if kind == "level-4":
            os.kill(os.getpid(), signal.SIGKILL)


async def write_level_5(kind, place):
    is_encrypted = kind == "encrypted-5"
    settings = {"key": level_4_runs.KEY} if is_encrypted else {"backup": place / "backup-5"}
    async with Engine.open(place / kind, workflows=level_5_runs.WORKFLOWS, **settings) as engine:
        (place / f"{kind}.json").write_text(json.dumps(await level_5_runs.record_runs(engine)))
        if not is_encrypted:
            await asyncio.sleep(UPLOADED_AFTER_S)
            os.kill(os.getpid(), signal.SIGKILL)


async def write_runs_of(runs, kind, place, **settings):
    key = level_4_runs.KEY if kind.startswith("encrypted") else None
    async with Engine.open(place / kind, workflows=runs.WORKFLOWS, key=key, **settings) as engine:
        await runs.record_runs(engine)
        if key is None:
            os.kill(os.getpid(), signal.SIGKILL)


async def write(kind, place):
    app.is_recording = True
    if kind == "hosted-6":
        await asyncio.to_thread(hosted_runs.record_run, place / kind)
        return
    if kind in ("level-6", "encrypted-6"):
        await write_runs_of(level_6_runs, kind, place)
        return
    if kind in ("level-7", "encrypted-7"):
        await write_runs_of(level_7_runs, kind, place, build="fixture")
        return
    if kind in ("level-5", "encrypted-5"):
        await write_level_5(kind, place)
        return
    if kind in level_8_runs.RECORDERS:
        await level_8_runs.RECORDERS[kind](place / kind)
        return
    if kind in level_9_runs.RECORDERS:
        await level_9_runs.RECORDERS[kind](place / kind)
        return
    if kind == "server-5":
        async with Server.open(place / kind):
            url = f"fusee+unix://{place / kind}/server.sock"
            await level_5_runs.record_stored_calls(url, level_4_runs.KEY)
        return
    if kind in ("level-4", "encrypted"):
        await write_level_4(kind, place)
        return
    report = place / f"{kind}.json"
    if kind == "group":
        async with AsyncExitStack() as stack:
            for name in ADDRESSES:
                cluster = Cluster(name, ADDRESSES)
                opened = Engine.open(place / kind / name, workflows=app.WORKFLOWS, cluster=cluster)
                engine = await stack.enter_async_context(opened)
            seeds = ",".join(ADDRESSES.values())
            await asyncio.to_thread(fusee_command, "cluster", "init", "--seed", seeds)
            await record_runs(engine, report)
            os.kill(os.getpid(), signal.SIGKILL)
    async with Engine.open(place / kind, workflows=app.WORKFLOWS, drain=0) as engine:
        await record_runs(engine, report)
        if kind == "killed":
            os.kill(os.getpid(), signal.SIGKILL)
    workflows = [app.wrong_checkout, *WORKFLOW_OF.values()]
    async with Engine.open(place / kind, workflows=workflows, drain=0) as engine:
        await asyncio.sleep(1)  # The other runs are replayed too.
        await until(engine.get("checkout", "in-step").describe, lambda info: info.held)


def without_machine(member):
    """Leave out the files that describe the recording machine, and the owner of the others."""
    if Path(member.name).name in {"lock", "calibration.json"}:
        return None
    member.uid, member.gid, member.uname, member.gname = 0, 0, "", ""
    return member


def record(version, commit, replace):
    from tests.support.release import ROOT, unpack_release

    command = ["git", "-C", ROOT, "rev-parse", "--short=8", commit]
    commit = subprocess.check_output(command, text=True).strip()
    target = FIXTURES / f"format-{version}.tar.xz"
    if target.exists() and not replace:
        target = FIXTURES / f"format-{version}-{commit}.tar.xz"
        assert not target.exists(), f"{target} is released and must not change"
    with tempfile.TemporaryDirectory() as folder:
        code, place = unpack_release(Path(folder, "code"), commit), Path(folder, "fixture")
        for part in ("compat", "host", "support"):
            shutil.copytree(Path(__file__).parents[1] / part, code / "tests" / part)
        (code / "tests" / "__init__.py").touch()
        place.mkdir()
        for kinds, exit_code in (CLOSED, 0), (KILLED, -signal.SIGKILL):
            command = [sys.executable, "-m", __spec__.name, "write"]
            writers = [subprocess.Popen([*command, kind, place], cwd=code) for kind in kinds]
            assert [writer.wait() for writer in writers] == [exit_code] * len(kinds)
        export = ["export", place / "export", "--dir", place / "closed"]
        subprocess.run([sys.executable, "-m", "fusee.cli", *export], cwd=code, check=True)
        FIXTURES.mkdir(exist_ok=True)
        with tarfile.open(target, "w:xz") as archive:
            archive.add(place, ".", filter=without_machine)
    if replace:
        page = ROOT / "docs/internals/formats.md"
        page.write_text(re.sub(rf"(?m)(?<=^\| {version} \| `)\w+", commit, page.read_text()))


if __name__ == "__main__":
    if sys.argv[1:2] == ["write"]:
        logging.disable()
        asyncio.run(write(sys.argv[2], Path(sys.argv[3])))
    else:
        parser = argparse.ArgumentParser()
        parser.add_argument("version", type=int)
        parser.add_argument("commit")
        parser.add_argument("--replace", action="store_true")
        record(**vars(parser.parse_args()))
