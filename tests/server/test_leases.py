"""Leases: who gets a shard and when, and what a worker without one can no longer do."""

from __future__ import annotations

import pytest

from cluster.local.ports import free_ports
from fusee.base.checksum import shard_of
from fusee.wire import worker_messages as m
from tests.server.scripted import (
    LEASE_S,
    V1,
    V2,
    close,
    id_in,
    pass_time,
    served,
    start,
    turn,
    with_manual_time,
)
from tests.support.aio import let_pass, spin


@with_manual_time
async def test_shards_move_one_at_a_time_until_the_counts_differ_by_at_most_one(tmp_path):
    async with served(tmp_path) as site:
        first = await site.owner()
        first.releases_at_once = False
        second = await site.join()

        revoke = await first.expect(m.Revoke)
        await pass_time(LEASE_S, first, second)
        assert (first.all_of(m.Revoke), second.leases) == ([], {})

        first.releases_at_once = True
        first.release(revoke.shard)
        third = await site.join()
        await third.until(lambda: len(third.leases) == 21)
        await second.until(lambda: len(second.leases) >= 21)
        await pass_time(LEASE_S, first, second, third)
        assert sorted(len(one.leases) for one in (first, second, third)) == [21, 21, 22]
        assert sorted([*first.leases, *second.leases, *third.leases]) == list(range(64))


@with_manual_time
async def test_a_new_owner_reads_all_that_the_previous_one_appended(tmp_path):
    async with served(tmp_path, tmp_path / "data") as site:
        first, second = await site.pair()
        run = first.an_id()
        shard = shard_of(run, 64)
        before = first.leases[shard]

        first.send(first.appending(start(run), turn(run)), m.Leave(), m.Released(first.leases))
        await second.until(lambda: len(second.leases) == 64)

        assert second.leases[shard] > before
        assert await second.active() == [(run, 1)]
        await second.append(close(run))


@pytest.mark.parametrize("names", ["the old lease", "the new lease", "no lease"])
@with_manual_time
async def test_an_append_to_a_shard_that_has_moved_is_refused_with_all_after_it(tmp_path, names):
    async with served(tmp_path) as site:
        first = await site.owner()
        old = dict(first.leases)
        second = await site.join()
        await second.until(lambda: len(second.leases) == 32)
        moved, kept = second.an_id(), first.an_id()
        leases = {"the old lease": old, "the new lease": second.leases, "no lease": {}}[names]

        late = m.Append(leases, first.appending(start(moved)).groups)
        first.send(late, first.appending(start(kept)))

        assert await first.end_reason() == "fenced"
        assert await second.active() == []


@with_manual_time
async def test_a_silent_worker_keeps_its_shards_for_a_lease_and_then_loses_them(tmp_path):
    async with served(tmp_path) as site:
        silent, other = await site.pair()
        await silent.beat()

        await pass_time(0.8 * LEASE_S, other)
        assert len(other.leases) == 32
        await pass_time(0.4 * LEASE_S, other)

        await other.until(lambda: len(other.leases) == 64)
        assert await silent.end_reason() == "silent"
        assert site.refused == {"silent": 1}


@with_manual_time
async def test_shards_move_at_once_when_a_worker_on_the_unix_socket_disconnects(tmp_path):
    async with served(tmp_path) as site:
        dead, other = await site.pair()

        await dead.close()

        await other.until(lambda: len(other.leases) == 64)


@with_manual_time
async def test_a_worker_that_disconnects_from_tcp_keeps_its_shards_for_a_lease(tmp_path):
    async with served(tmp_path, listen=f"127.0.0.1:{free_ports(1)[0]}") as site:
        lost, other = await site.pair(tcp=True)

        await lost.close()
        await pass_time(0.8 * LEASE_S, other)
        assert len(other.leases) == 32
        await pass_time(0.4 * LEASE_S, other)

        await other.until(lambda: len(other.leases) == 64)


@with_manual_time
async def test_a_late_hello_of_an_abandoned_connection_frees_no_shard(tmp_path):
    async with served(tmp_path) as site:
        acting, other = await site.pair()
        abandoned = await site.connect()

        abandoned.say_hello(acting.worker_id, takes_shards=True, workflows=[V1])
        await abandoned.expect(m.WorkerWelcome)
        await abandoned.close()
        await pass_time(0.8 * LEASE_S, other)

        assert len(other.leases) == 32


@with_manual_time
async def test_a_worker_that_was_cut_off_reclaims_its_shards_before_anyone_else(tmp_path):
    async with served(tmp_path) as site:
        first, second = await site.pair()
        first.writer.write(b"garbage")
        assert await first.end_reason() == "bad_frame"
        await pass_time(0.5 * LEASE_S, second)

        again = await site.join(worker_id=first.worker_id)
        await again.until(lambda: again.leases)

        assert again.leases.keys() == first.leases.keys()
        assert min(again.leases.values()) > max(second.leases.values())


@with_manual_time
async def test_a_newer_session_of_a_worker_replaces_the_older_one(tmp_path):
    async with served(tmp_path) as site:
        old = await site.owner()

        await site.owner(worker_id=old.worker_id)

        assert await old.end_reason() == "replaced"


@with_manual_time
async def test_a_worker_that_does_not_release_a_shard_is_cut_off(tmp_path):
    async with served(tmp_path, grace=0) as site:
        stubborn = await site.owner()
        stubborn.releases_at_once = False
        other = await site.join()
        await stubborn.expect(m.Revoke)

        await pass_time(0.8 * LEASE_S, stubborn, other)
        await pass_time(0.4 * LEASE_S, other)
        assert await stubborn.end_reason() == "release_timeout"
        assert other.leases == {}, "its last heartbeat still lets it act"

        await pass_time(LEASE_S, other)
        await other.until(lambda: len(other.leases) == 64)


@with_manual_time
async def test_a_pause_of_the_server_costs_no_worker_its_shards(tmp_path):
    async with served(tmp_path) as site:
        worker = await site.owner()

        let_pass(5 * LEASE_S)
        await spin()
        await pass_time(LEASE_S / 5)

        await worker.append(start("a"))


@with_manual_time
async def test_after_a_restart_holders_reclaim_and_the_rest_waits_for_the_longer_lease(tmp_path):
    async with served(tmp_path, tmp_path / "data", lease=2 * LEASE_S) as site:
        first, second = await site.pair()
        await first.append(start(first.an_id()))
        await site.server.close()
        assert await first.end_reason() == "closing"

    async with served(tmp_path, tmp_path / "data") as site:
        again = await site.join(worker_id=first.worker_id)
        await again.until(lambda: again.leases)
        assert again.leases.keys() == first.leases.keys()
        assert min(again.leases.values()) > max(second.leases.values())
        assert await again.active() == [(first.an_id(), 1)]

        await pass_time(1.6 * LEASE_S, again)
        assert len(again.leases) == 32
        await pass_time(0.8 * LEASE_S, again)
        await again.until(lambda: len(again.leases) == 64)


@with_manual_time
async def test_after_a_restart_nobody_waits_for_shards_that_were_released(tmp_path):
    async with served(tmp_path, tmp_path / "data") as site:
        worker = await site.owner()
        worker.send(m.Leave(), m.Released(worker.leases))
        await worker.beat()

    async with served(tmp_path, tmp_path / "data") as site:
        await site.owner()

        assert (await site.server.engine.count()).total == 0, "the leases are no user's run"


@with_manual_time
async def test_a_shard_stays_with_the_worker_that_has_the_code_of_its_open_runs(tmp_path):
    async with served(tmp_path) as site:
        old = await site.owner(V1)
        runs = [id_in({shard}) for shard in range(40)]
        await old.append(*map(start, runs))

        new = await site.join(V2)
        await new.until(lambda: len(new.leases) == 24)
        await pass_time(LEASE_S, old, new)
        assert sorted(old.leases) == list(range(40))

        await old.append(*map(close, runs))
        while len(new.leases) < 32:
            await pass_time(10, old, new)
        assert len(old.leases) == 32


@with_manual_time
async def test_a_shard_with_held_runs_moves_to_a_worker_that_brings_their_code(tmp_path):
    async with served(tmp_path) as site:
        old = await site.owner(V1)
        await old.append(*(start(id_in({shard}), code=V2) for shard in range(50)))

        new = await site.join(V1, V2)

        await new.until(lambda: new.leases.keys() >= set(range(50)))


@with_manual_time
async def test_a_start_moves_its_shard_to_a_worker_with_its_version(tmp_path):
    async with served(tmp_path) as site:
        old = await site.owner(V1)
        new = await site.join(V1, V2)
        await new.until(lambda: len(new.leases) == 32)
        client, run = await site.client(), old.an_id()

        client.call(run, code=V2)

        assert (await new.expect(m.RoutedCall)).workflow_id == run
        assert shard_of(run, 64) in new.leases
        assert old.all_of(m.RoutedCall) == []


@pytest.mark.parametrize("code", [V2, ("unknown", "1")])
@with_manual_time
async def test_a_start_goes_to_the_owner_if_no_move_would_help(tmp_path, code):
    async with served(tmp_path) as site:
        old = await site.owner(V1)
        await old.append(start(id_in({0}, "open")))
        new = await site.join(V2)
        await new.until(lambda: len(new.leases) == 32)
        client = await site.client()

        client.call(id_in({0}), code=code)

        await old.expect(m.RoutedCall)
        assert 0 in old.leases
