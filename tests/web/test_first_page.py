"""The list of runs, which is the UI's first page, names a replica that is down."""

from __future__ import annotations

import asyncio
import re

from fusee.cli.target.caller import Target
from fusee.cli.target.group import GroupTarget
from fusee.cli.ui.target import CommandTarget
from fusee.web.ui.status_problems import replica_problem_lines
from tests.admin.status.test_peer_reports import HANG_S, delay, with_peers
from tests.support.aio import in_loop, until
from tests.support.fakes.fake_replicas import staged
from tests.support.groups.clusters import NAMES, replicas
from tests.web.test_overview import browser_of, job


@in_loop
async def test_a_dead_replica_is_shown_until_it_returns(tmp_path):
    async with replicas(tmp_path, job) as group:
        primary = await group.primary()
        lost = next(name for name in NAMES if name != primary)
        browser = browser_of(group.engines[primary])

        async def notices():
            page = await asyncio.to_thread(browser.get, "")
            return re.findall(r'data-code="\w+"><strong><bdi>(.*?)<', page.data.decode())

        await group.close(lost)
        await until(notices, lambda texts: texts == [f"{lost} unreachable"], every_s=0.05)

        await group.open(lost)
        await until(notices, lambda texts: not texts, every_s=0.05)


def test_a_backup_that_is_only_slow_to_answer_is_not_shown(tmp_path):
    with staged() as group:
        group.standings[0] = with_peers(group.standings[0], (1, 2), echo_ms=40)
        delay(group, 2, HANG_S)
        seeds = GroupTarget(tuple(group.addresses), None)
        target = CommandTarget(Target(tmp_path, HANG_S, seeds), decrypts=False)

        lines = asyncio.run(replica_problem_lines(target))
        target.close()

    assert lines == []
