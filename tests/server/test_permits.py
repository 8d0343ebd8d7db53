"""The server keeps permits until their lease has lapsed, and refuses bad requests for them."""

from __future__ import annotations

import pytest

from fusee.record.kinds import LimitRule
from fusee.wire import worker_messages as m
from tests.server.scripted import LEASE_S, pass_time, served, with_manual_time

DECLARE = m.DeclarePermits([], [])
ONE = m.RequestPermits(1, [(LimitRule("db", 1), None)])


@with_manual_time
async def test_the_permit_of_a_lost_worker_returns_when_its_lease_has_lapsed(tmp_path):
    async with served(tmp_path) as site:
        lost, other = await site.pair()
        await lost.beat()
        lost.send(DECLARE, ONE)
        await lost.expect(m.PermitsGranted)
        other.send(DECLARE, ONE)
        await lost.close()

        await pass_time(LEASE_S * 0.5, other)
        assert not other.all_of(m.PermitsGranted)
        await pass_time(LEASE_S * 0.7, other)
        await other.expect(m.PermitsGranted, number=1)


@pytest.mark.parametrize(
    "messages",
    [
        [ONE],
        [DECLARE, DECLARE],
        [DECLARE, ONE, ONE],
        [DECLARE, m.PermitsUsed(1)],
        [DECLARE, m.RequestPermits(1, [(LimitRule("db", -1), None)])],
        [m.DeclarePermits([], [ONE, m.RequestPermits(2, [(LimitRule("db", 1, -1), None)])])],
    ],
    ids=["undeclared", "declared twice", "number in use", "not granted", "size", "period"],
)
@with_manual_time
async def test_a_bad_message_ends_only_its_session(tmp_path, messages):
    async with served(tmp_path) as site:
        bad, other = await site.pair()
        bad.send(*messages)

        assert await bad.end_reason() == "bad_message"
        other.send(DECLARE, m.RequestPermits(1, [(LimitRule("other", 1), None)]))
        await other.expect(m.PermitsGranted)
