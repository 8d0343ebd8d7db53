"""Open engines that back up, and run the `fusee` command beside them."""

from __future__ import annotations

import asyncio
import json
from contextlib import closing, contextmanager

from click.testing import CliRunner

from fusee import BackupConfig, Engine
from fusee.api.requests import BackupRequest
from fusee.archive.client_settings import StoreAddress
from fusee.archive.layout import Archive, groups_in
from fusee.archive.objects import open_objects
from fusee.cli.main import cli
from fusee.engine.runs.run_table import NAMESPACE_ID
from fusee.offline.runs import read_runs
from tests.archive.shop import WORKFLOWS
from tests.support.waiting import until


def open_engine(directory, url=None, **settings):
    backup = url and BackupConfig(url=url, **{"interval": 0.02, **settings})
    return Engine.open(directory, workflows=WORKFLOWS, backup=backup, drain=0)


def fusee(*arguments):
    return CliRunner().invoke(cli, list(map(str, arguments)))


def document(*arguments):
    done = fusee(*arguments, "-o", "json")
    assert done.exit_code == 0, done.stderr
    return json.loads(done.stdout)


async def beside(command, *arguments):
    """Run `fusee` or `document` in a thread, so that an engine on this loop can answer it."""
    return await asyncio.to_thread(command, *arguments)


async def report_when(engine, claim, base_since_us=0):
    return await until(
        lambda: engine.runtime.client.call(BackupRequest(base_since_us)), claim, every_s=0.005
    )


async def archived(engine):
    """Wait until everything that is committed is in the archive; return the last op."""
    report = await report_when(engine, lambda r: r.base_us and r.archived_op == r.committed_op)
    return report.archived_op


async def new_base(engine):
    since_us = (await report_when(engine, bool)).now_us
    await engine.count()  # This makes the store catch up at once.
    return (await report_when(engine, lambda r: r.base_us >= since_us, since_us)).base_op


def archive_at(url):
    objects = open_objects(StoreAddress(str(url)))
    (group_id,) = groups_in(objects)
    return Archive(objects, group_id)


def runs_in(directory):
    """Return, for each run of a closed directory, whether it has ended."""
    with closing(read_runs(directory).store) as store:
        rows = store.connection.execute("SELECT id, status != 0 FROM runs")
        return {run: has_ended for run, has_ended in rows if run != NAMESPACE_ID}


@contextmanager
def outage(directory):
    """Make every request to a backup in a local directory fail."""
    # The archiver creates a directory that is missing, so the path is a link that is swapped.
    target, swap = directory.readlink(), directory.with_name("swap")
    swap.symlink_to("/dev/null")
    swap.replace(directory)
    try:
        yield
    finally:
        swap.symlink_to(target)
        swap.replace(directory)
