"""A replica replaces a connection that has stalled, and no other, and not too early (GN-22)."""

from __future__ import annotations

import asyncio
from contextlib import AsyncExitStack

import pytest

from fusee.base.format_levels import NEWEST_LEVEL
from fusee.io.host.wakeup import wake_loop
from fusee.io.net.rpc import RpcTransport
from fusee.node.stalled_connections import PING_NS, CallStallDetector, StallDetector
from fusee.vr.messages import Ping, encode
from fusee.vr.state import ProtocolTiming, ReplicaStatus
from fusee.wire.session import message_frame
from tests.io.net.test_peers import Replica, view
from tests.io.net.test_rpc import ENDED, caller, listener
from tests.node.groups import MS, Desk, Group
from tests.support.aio import in_loop, until
from tests.support.fakes.stalling_proxy import StallingProxy
from tests.support.groups.node_threads import Member, primary
from tests.wire.groups import replica


class Watched:
    """A node in virtual time with a detector, and the connections that the detector closes."""

    def __init__(self, desk: Desk) -> None:
        self.desk, self.state = desk, desk.node.replica.state
        self.detector = StallDetector(self.state, desk.node.tracker.heard_ns, self)
        self.partial = 0
        self.level = NEWEST_LEVEL
        self.send = desk.send
        self.closed: list[int] = []

    def partial_bytes(self, slot: int) -> int:
        return self.partial

    def readable_level(self, slot: int) -> int:
        return self.level

    def close_stalled(self, slot: int, silent_s: float) -> None:
        self.closed.append(slot)


def watched_group(silence_ms: int = 1_000) -> list[Watched]:
    """Return the primary and then the backups."""
    timing = ProtocolTiming(silence_ns=silence_ms * MS, quorum_ns=silence_ms * MS * 2 // 3)
    group = Group(timing=timing)
    group.connect()
    leader = group.primary()
    group.times.run(1_000)
    return [Watched(desk) for desk in sorted(group.desks, key=lambda desk: desk is not leader)]


def run(nodes: list[Watched], for_s: float) -> None:
    times = nodes[0].desk.group.times
    for _ in range(round(for_s * 10)):
        times.run(100)
        for node in nodes:
            node.detector.tick(times.now_ns)


def cut(*nodes: Watched) -> None:
    slots = [node.desk.slot for node in nodes]
    nodes[0].desk.group.cut.update((a, b) for a in slots for b in slots if a != b)


def test_an_idle_group_keeps_all_its_connections():
    nodes = watched_group()

    run(nodes, 30)

    assert [node.closed for node in nodes] == [[], [], []]


def test_both_ends_close_a_stalled_connection_between_primary_and_backup():
    nodes = leader, backup, other = watched_group()
    cut(leader, backup)

    run(nodes, 4.9)
    assert leader.closed == backup.closed == []
    run(nodes, 0.8)

    assert (leader.closed, backup.closed) == ([backup.desk.slot], [leader.desk.slot])
    assert other.closed == []


def pings_of(node: Watched) -> list[int]:
    return [slot for slot, message in node.desk.sent if isinstance(message, Ping)]


def test_backups_close_their_stalled_connection_before_they_need_it():
    nodes = leader, one, other = watched_group()
    view = leader.state.view
    run(nodes, 10)
    assert (pings_of(leader), pings_of(one)) == ([], [other.desk.slot] * 5)
    cut(one, other)

    run(nodes, 6)

    assert [node.closed for node in nodes] == [[], [other.desk.slot], [one.desk.slot]]
    assert {node.state.view for node in nodes} == {view}


@pytest.mark.parametrize(("silence_ms", "backoff_ms"), [(8_000, 0), (1_000, 8_000)])
def test_a_connection_outlasts_the_silence_timeout_and_its_back_off(silence_ms, backoff_ms):
    nodes = watched_group(silence_ms)
    for node in nodes:
        node.state.backoff.timeout_ns = backoff_ms * MS
    cut(*nodes)

    run(nodes, 23.9)
    assert [node.closed for node in nodes] == [[], [], []]
    run(nodes, 1)

    assert all(node.closed for node in nodes)


def test_a_slow_view_change_keeps_the_connection_to_its_primary():
    _, backup, _ = watched_group()
    backup.state.status, backup.state.views_failed = ReplicaStatus.VIEW_CHANGE, 3
    now_ns = backup.desk.group.times.now_ns

    for second in range(32):  # The view has 16 s to begin.
        backup.detector.tick(now_ns + second * 1_000 * MS)

    assert backup.closed == []


def test_a_replica_does_not_count_its_own_pause():
    leader, *_ = watched_group()
    now_ns = leader.desk.group.times.now_ns

    for pause in range(3):
        leader.detector.tick(now_ns + pause * 60_000 * MS)

    assert leader.closed == []


def test_a_large_message_that_arrives_slowly_is_not_silence():
    leader, backup, _ = watched_group()
    cut(leader, backup)

    for _ in range(5):
        backup.partial += 1
        run([backup], 2)

    assert leader.desk.slot not in backup.closed


@in_loop
async def test_peers_report_a_partial_message_and_replace_both_connections():
    wake, ends, lost_calls = wake_loop(asyncio.get_running_loop()), [], []
    async with AsyncExitStack() as stack:
        for me in (replica("a"), replica("b")):
            calls = RpcTransport(me.group_id, wake, wake)
            calls.listen(lambda slot, data: None, lost_calls.append)
            ends.append(Replica(me, rpc=calls))
            stack.push_async_callback(ends[-1].peers.close)
        a, b = ends
        assert a.peers.partial_bytes(1) is None
        a.peers.call({1: ("127.0.0.1", await b.peers.listen("127.0.0.1", 0))})
        await until(lambda: calls.send(0, b"x") and a.came == [1])
        assert (a.peers.readable_level(1), a.peers.readable_level(2)) == (NEWEST_LEVEL, 0)
        b.peers._up[0].write(message_frame(me.group_id, encode(view(1)))[:-1])
        await until(lambda: bool(a.peers.partial_bytes(1)))

        a.peers.close_stalled(1, 5)

        await until(lambda: a.came == [1, 1] and 0 in lost_calls and calls.send(0, b"x"))
        assert a.peers.refused["stalled"] == 1


@in_loop
async def test_a_group_commits_again_after_its_proxies_have_stalled():
    async with AsyncExitStack() as stack:
        members, proxies, addresses = [Member(slot) for slot in range(3)], [], {}
        for member in members:
            proxies.append(StallingProxy(await member.open()))
            stack.push_async_callback(proxies[-1].close)
            addresses[member.slot] = "127.0.0.1", await proxies[-1].open()
        for member in members:
            stack.callback(member.thread.close)
            member.thread.call(addresses)
        leader = await primary(members)
        await leader.commit(b"before")
        await until(lambda: all(len(one.thread.node.tracker.connected) == 2 for one in members))

        for proxy in proxies:
            proxy.stall()
        await leader.until(lambda: not leader.leads)

        await (await primary(members)).commit(b"after")
        assert any(member.thread.node.tracker.refused.get("stalled") for member in members)


@in_loop
async def test_a_connection_for_calls_stays_while_pings_arrive_and_is_then_replaced_alone():
    state = watched_group()[0].state
    async with listener() as (b, addresses), caller(addresses) as a:
        b.listen()
        detector = CallStallDetector(state, a.lines, a.peers.refused)
        await until(lambda: a.lines.progress() and b.lines.progress())
        for number in range(1, 10):
            before = a.lines.progress()
            b.lines.ping()
            await until(a.lines.progress, before.__ne__)
            detector.tick(number * PING_NS)
        assert (a.heard, b.heard, a.peers.refused) == ([], [], {})

        for number in range(10, 14):
            detector.tick(number * PING_NS)

        await until(lambda: a.heard == [(1, ENDED)] and a.lines.send(1, b"again"))
        await until(lambda: (0, b"again") in b.heard)
        assert (a.peers.refused, a.went) == ({"stalled": 1}, [])
