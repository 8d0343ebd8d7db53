"""Three nodes in one process: real threads, real sockets, disks in memory."""

from __future__ import annotations

import asyncio
import os
import sys
import threading

import pytest

from fusee.engine.commit_log import BackupRole, PrimaryRole, Stopped
from fusee.io.host.clock import SystemClock
from fusee.io.host.environment import Environment
from tests.embed.lifecycle.test_few_threads import no_more_threads
from tests.support.aio import in_loop, until
from tests.support.groups.node_threads import SHARD, Member, group, primary
from tests.support.threads import NewThreads


@in_loop
async def test_what_the_primary_appends_is_committed_and_read_by_the_others():
    async with group() as members:
        leader = await primary(members)
        for number in range(20):
            await leader.commit(b"%d" % number)
        for member in members:
            await member.until(lambda m=member: len(m.commit_log.read(1, 1 << 20)) == 20)

        roles = [item for item in leader.told if not isinstance(item, int)]
        assert roles[-1] == PrimaryRole(leader.commit_log.reign, 1)
        assert [item for item in leader.told if isinstance(item, int)] == list(range(1, 21))


@in_loop
async def test_another_leads_when_the_primary_dies_and_what_was_committed_is_there():
    async with group() as members:
        old = await primary(members)
        await old.commit(b"before")
        assert old.thread.close()
        new = await primary(members, but=old)
        assert await new.commit(b"after") == 1

        assert [batch.op for batch in new.commit_log.read(1, 1 << 20)] == [1, 2]


@in_loop
async def test_a_disk_that_fails_ends_its_node_and_the_others_go_on():
    async with group() as members:
        old = await primary(members)
        old.storage.fails = OSError(5, "Input/output error")
        old.commit_log.append(SHARD, b"never")
        old.commit_log.flush()
        await old.until(lambda: old.commit_log.stopped is not None)
        new = await primary(members, but=old)
        await new.commit(b"after")

        assert [item for item in old.told if isinstance(item, Stopped)] == [old.commit_log.stopped]
        assert old.commit_log.stopped.reason is old.storage.fails
        assert old.thread.close()
        assert old.log.is_closed
        assert old.thread.status().stopped == repr(old.storage.fails)


class FailingClock(SystemClock):
    fails: Exception | None = None

    def wall_us(self) -> int:
        if self.fails is not None:
            raise self.fails
        return super().wall_us()


@in_loop
async def test_a_tick_that_raises_ends_the_node_and_is_told():
    clock = FailingClock()
    member = Member(0, environment=Environment(clock))
    await member.open()
    clock.fails = ArithmeticError("what nobody has foreseen")
    async with asyncio.timeout(300):
        await member.until(lambda: member.commit_log.stopped is not None)
    assert member.commit_log.stopped.reason is clock.fails
    assert member.thread.close()


@in_loop
async def test_a_handover_is_a_matter_of_milliseconds_and_loses_nothing():
    async with group() as members:
        old = await primary(members)
        target = members[(old.slot + 1) % 3]
        await old.commit(b"before")
        before = old.thread.history()[-1]
        old.thread.hand_over(target.slot)
        await target.until(lambda: target.leads)
        await target.commit(b"after")
        await old.until(lambda: isinstance(old.commit_log.role, BackupRole))
        # It may be the last for whom the next view begins.
        await until(lambda: old.thread.history()[-1] != before)

        assert old.log.leads == [True, False]
        assert old.thread.history()[-1].cause == "handover"
        assert old.commit_log.take_undecided() == []


@in_loop
async def test_a_question_is_answered_by_a_quorum_across_the_threads():
    async with group() as members:
        leader = await primary(members)
        answered: asyncio.Future[bool] = asyncio.get_running_loop().create_future()
        leader.commit_log.confirm(answered.set_result)
        assert await answered


@in_loop
async def test_nothing_is_left_of_a_group_that_was_closed():
    new = NewThreads()
    switches_s = sys.getswitchinterval()
    descriptors = len(os.listdir("/proc/self/fd"))
    for _ in range(3):
        async with group() as members:
            await primary(members)
            assert sys.getswitchinterval() < switches_s

    assert "fusee-node" not in [thread.name for thread in new()]
    assert len(os.listdir("/proc/self/fd")) <= descriptors
    assert sys.getswitchinterval() == switches_s


@in_loop
async def test_what_prevents_opening_is_raised_and_leaves_nothing():
    def refuse(wake):
        raise PermissionError("not yours")

    member = Member(0, refuse)
    with pytest.raises(PermissionError, match="not yours"):
        await member.open()
    assert member.thread.close()

    async with group() as members:
        taken = members[0].port
        other = Member(0)
        with pytest.raises(OSError, match="in use"):
            await other.thread.open("127.0.0.1", taken)
        assert other.thread.close()
        assert other.log.is_closed


@in_loop
async def test_a_node_that_gets_no_thread_says_so_and_can_be_closed():
    member = Member(0)
    with no_more_threads(), pytest.raises(RuntimeError, match="can't start new thread"):
        await member.open()
    assert member.thread.close()


@in_loop
async def test_closing_returns_whatever_the_node_is_doing():
    never_opened = Member(0)
    assert never_opened.thread.close()

    is_reading, may_go_on = threading.Event(), threading.Event()

    def read_for_long(wake):
        is_reading.set()
        may_go_on.wait()
        return reading._open_log(wake)

    reading = Member(1, read_for_long)
    opening = asyncio.ensure_future(reading.open())
    await until(is_reading.is_set)
    opening.cancel()
    assert not reading.thread.close(timeout_s=0.01)
    may_go_on.set()
    assert reading.thread.close()
    assert reading.log.is_closed


def test_a_node_outlives_the_loop_of_its_engine_and_can_still_be_closed():
    async def leave() -> Member:
        member = Member(0)
        await member.open()
        return member

    member = asyncio.run(leave())
    member.thread.node.stop(None)

    assert member.thread.close()
