"""A node's background jobs wait for a thread instead of blocking its heartbeats."""

from __future__ import annotations

import asyncio
import threading

from fusee.io.host.background import SerialExecutor
from fusee.io.host.environment import Environment
from fusee.io.host.wakeup import wake_loop
from fusee.io.wal.maintenance import LogMaintenance
from tests.embed.lifecycle.test_few_threads import no_more_threads
from tests.support.aio import in_loop, spin, until
from tests.support.groups.members import MemberLog, member_device


@in_loop
async def test_a_loop_with_heartbeats_does_no_errand_itself_for_want_of_a_thread() -> None:
    errands = SerialExecutor(
        Environment().start_long_job, wake_loop(asyncio.get_running_loop()), "errand"
    )
    done: list[int] = []
    with no_more_threads():
        for _ in range(2):
            errands.add(lambda: done.append(threading.get_ident()))
        await spin()
        assert not done

    await until(lambda: len(done) == 2)
    assert threading.get_ident() not in done
    errands.close()


@in_loop
async def test_a_segment_that_is_made_ahead_waits_for_a_thread() -> None:
    log, loop = MemberLog(member_device()), asyncio.get_running_loop()
    log.write(5, size=9_000)  # Now the next one is due.
    files = log.device.files()
    stopped: list[BaseException] = []
    upkeep = LogMaintenance(
        log.log, loop, Environment(), wake_loop(loop), stopped.append, lambda is_low: None
    )
    with no_more_threads():
        upkeep.tick()
        await spin()
        assert log.device.files() == files

    log.write(20, size=9_000)  # What is needed is made at once.
    assert len(log.device.files()) > len(files)
    upkeep.close()
    assert not stopped
