"""The soak's judge accepts the documented growth, and reports each kind of leak, and a restart."""

from __future__ import annotations

import asyncio
import os
import signal

import pytest

from cluster.local.soak import Sample, check_running, excesses, supervisor_in
from tests.server.supervised import balanced, pid_of
from tests.support.aio import in_loop
from tests.support.waiting import wait_until

FIRST = Sample(at_s=0, resident_bytes=60 << 20, objects=200_000, store_bytes=2 << 20, deleted_ids=0)
LAST = Sample(750, 64 << 20, 201_000, 5 << 20, 37_500)


def test_the_documented_growth_is_accepted():
    assert excesses(FIRST, LAST) == []


@pytest.mark.parametrize(
    ("name", "leak_per_run"), [("objects", 1), ("store_bytes", 100), ("resident_bytes", 500)]
)
def test_a_leak_for_each_run_is_reported(name, leak_per_run):
    leaking = LAST._replace(**{name: getattr(LAST, name) + leak_per_run * LAST.deleted_ids})

    (excess,) = excesses(FIRST, leaking)

    assert excess.startswith(f"{name} grew by")


@pytest.mark.real
@pytest.mark.slow
@in_loop
async def test_the_restart_of_a_worker_fails_the_soak(tmp_path, monkeypatch):
    monkeypatch.setattr("cluster.local.soak.WORKERS", 1)
    async with supervisor_in(tmp_path) as supervisor:
        await supervisor.start()
        (address,) = (await asyncio.to_thread(balanced, tmp_path / "supervisor", 1)).values()
        check_running(supervisor)

        os.kill(pid_of(address), signal.SIGKILL)
        await asyncio.to_thread(wait_until, lambda: "it restarts" in supervisor.last_words())

        with pytest.raises(SystemExit, match="a healthy worker was restarted"):
            check_running(supervisor)
