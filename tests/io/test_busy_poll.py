"""A process polls only for a peer that runs a chain of quick steps, and not for long."""

from __future__ import annotations

import asyncio

import pytest

from fusee.io.host.busy_poll import POLL_S, QUICK_REPLIES_MIN, REPLY_BYTES_MAX, BusyPoller
from tests.support.aio import in_loop, spin


class Connection:
    """A poller with a manual clock. Each poll reads the clock once."""

    def __init__(self, *direct):
        self.time_s, self.readings = 1.0, 0
        self.poller = BusyPoller(asyncio.get_running_loop(), self.now_s, *direct)

    def now_s(self):
        self.readings += 1
        return self.time_s

    def exchange(self, count, delay_s=POLL_S / 2, size_bytes=100):
        for _ in range(count):
            self.poller.on_write()
            self.time_s += delay_s
            self.poller.on_read(size_bytes)

    async def is_polling(self):
        await spin(2)
        before = self.readings
        await spin(2)
        return self.readings > before


@pytest.mark.parametrize("has_reply", [True, False])
@in_loop
async def test_polling_follows_quick_replies_and_ends_with_the_reply_or_the_time(has_reply):
    connection = Connection()
    connection.exchange(QUICK_REPLIES_MIN)

    connection.poller.on_write()
    assert await connection.is_polling()

    if has_reply:
        connection.poller.on_read(100)
    else:
        connection.time_s += POLL_S
    assert not await connection.is_polling()


@pytest.mark.parametrize("reply", [{"delay_s": 2 * POLL_S}, {"size_bytes": REPLY_BYTES_MAX + 1}])
@in_loop
async def test_one_slow_or_large_reply_ends_the_polling_until_enough_quick_ones_follow(reply):
    connection = Connection()
    connection.exchange(100)
    connection.exchange(1, **reply)
    connection.exchange(QUICK_REPLIES_MIN - 1)

    connection.poller.on_write()

    assert not await connection.is_polling()


@pytest.mark.parametrize(("readable_at", "expected"), [(2, [2]), (9, [])])
@in_loop
async def test_a_direct_poll_reads_once_or_ends_with_the_time(readable_at, expected):
    polls, reads = [], []

    def is_readable():
        connection.time_s += POLL_S / 3.5
        polls.append(connection.time_s)
        return len(polls) >= readable_at

    connection = Connection(is_readable, lambda: reads.append(len(polls)))
    connection.exchange(QUICK_REPLIES_MIN)

    connection.poller.on_write()

    assert not await connection.is_polling()
    assert (reads, len(polls)) == (expected, min(readable_at, 4))
