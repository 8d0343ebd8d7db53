"""Workers with different workflows share one server."""

import asyncio
import os
from collections import Counter

import pytest

import fusee
from fusee import Context, current_step, workflow
from fusee.api.requests import ChangeFleetRequest, ListFleetsRequest
from fusee.base.checksum import shard_of
from fusee.base.limits import CHANNELS_PER_SHARD_MAX, FLEETS_MAX, SHARD_COUNT
from fusee.engine.runs.run_table import FLEETS_ID
from tests.server.scripted import with_manual_time
from tests.support.aio import spin
from tests.support.waiting import until
from tests.worker.deployment import LEASE_S, deployed, in_time, pass_time, shards_of

calls = Counter()
gates = {}
ONE = fusee.Queue("one", concurrency=2)
KEYS = pytest.mark.parametrize("keys", [(), [os.urandom(32)]], ids=["plain", "encrypted"])


@pytest.fixture(autouse=True)
def _no_calls():
    calls.clear()
    gates.clear()


async def work(waits: bool) -> None:
    calls[current_step().key] += 1
    if waits:
        await gates.setdefault("step", asyncio.Event()).wait()


async def behave(ctx, how):
    await ctx.step(work, how == "step")
    if how == "signal":
        await ctx.wait_for("go")
    elif how == "sleep":
        await ctx.sleep(30)


@workflow
async def mail(ctx: Context, how: str = "") -> str:
    await behave(ctx, how)
    return ctx.continue_as_new("") if how == "again" else "mail"


@workflow
async def bill(ctx: Context, how: str = "") -> str:
    await behave(ctx, how)
    return "bill"


@workflow
async def parent(ctx: Context, name: str, child_id: str, how: str = "") -> str:
    child = ctx.child({"mail": mail, "bill": bill}[name], child_id, how)
    if how == "signal":
        await child.signal("go")
    return await child


@workflow(queue=ONE)
async def queued_mail(ctx: Context) -> None:
    await ctx.wait_for("go")


@workflow(queue=ONE)
async def queued_bill(ctx: Context) -> str:
    return "bill"


async def join(site, fleet, *workflows, **settings):
    """Open a worker, and wait until its fleet has leases."""
    engine = await site.join(*workflows, fleet=fleet, **settings)
    await settled(site)
    return engine


async def settled(site):
    reign = site.server.coordinator.reign

    def is_settled():
        states = reign.leases.count_states([one for one in reign.fleets if one.session_count])
        return states["held"] == sum(states.values()) and not reign.leases.moves.pending

    await spin(30)
    await in_time(until(is_settled))
    await spin(30)


async def fleets_of(engine):
    found = await in_time(engine.runtime.client.call(ListFleetsRequest()))
    return {one.name: one for one in found}


async def change(engine, fleet, workflow=None):
    return await in_time(engine.runtime.client.call(ChangeFleetRequest(fleet, workflow)))


async def results(runs):
    return Counter(await in_time(asyncio.gather(*(run.result() for run in runs))))


def assert_nothing_refused(site):
    assert not site.server.coordinator.refused
    assert set(calls.values()) <= {1}


@KEYS
@with_manual_time
async def test_each_fleet_runs_its_own_workflows_and_callers_name_none(tmp_path, keys):
    async with deployed(tmp_path) as site:
        billing = await join(site, "billing", bill, parent, keys=keys)
        await join(site, "mail", mail, keys=keys)
        client = await site.join(keys=keys)

        runs = [
            await one.start(mail, f"m-{n}-{id(one)}", "again")
            for n in range(20)
            for one in (billing, client)
        ]
        runs += [
            await client.start(parent, f"p-{n}", "mail", f"c-{n}", "signal") for n in range(20)
        ]

        assert await results(runs) == {"mail": 60}
        assert_nothing_refused(site)


@with_manual_time
async def test_a_server_whose_workers_name_no_fleet_records_none(tmp_path):
    async with deployed(tmp_path) as site:
        worker = await join(site, "default", bill)
        assert await in_time(worker.run(bill, "r")) == "bill"

        assert worker.runtime.core.fleets is None
        assert await fleets_of(worker) == {}
        assert not site.server.coordinator.reign.log.last_ordinal(FLEETS_ID)


@KEYS
@pytest.mark.parametrize("source", ["default", "old"])
@with_manual_time
async def test_a_workflow_moves_with_its_open_runs_and_repeats_no_step(tmp_path, source, keys):
    async with deployed(tmp_path) as site:
        old, client = await join(site, source, bill, mail, keys=keys), await site.join(keys=keys)
        runs = [
            await client.start(flow, f"{flow.name}-{how}-{n}", how)
            for how in ("signal", "step", "sleep")
            for flow in (mail, bill)
            for n in range(15)
        ]
        await until(lambda: len(calls) == len(runs))
        await pass_time(12)  # The runs that only wait are parked.
        await join(site, "mail", mail, keys=keys)
        assert (await fleets_of(client))["mail"].elsewhere == {"mail": source}

        await join(site, source, bill, keys=keys)
        closing = asyncio.ensure_future(old.close(100))
        await pass_time(3)
        gates["step"].set()
        await in_time(asyncio.gather(closing, *(run.signal("go") for run in runs[:30])))

        assert await results(runs) == {"mail": 45, "bill": 45}
        fleets = await fleets_of(client)
        assert (fleets["mail"].workflows, fleets[source].workflows) == (["mail"], ["bill"])
        assert_nothing_refused(site)


@with_manual_time
async def test_a_new_workflow_of_a_new_fleet_pauses_no_other_fleet(tmp_path):
    async with deployed(tmp_path) as site:
        first = [await join(site, None, bill), await join(site, "parents", parent)]
        before = [dict(one.runtime.backend.node.leases) for one in first]

        await join(site, "mail", mail)

        assert await in_time(first[0].run(mail, "r")) == "mail"
        assert [one.runtime.backend.node.leases for one in first] == before


@with_manual_time
async def test_one_of_two_fleets_wins_each_id(tmp_path):
    async with deployed(tmp_path) as site:
        billing, mailing = await join(site, "billing", bill), await join(site, "mail", mail)

        async def race(n):
            starts = [
                billing.start(bill, f"r{n}", "signal"),
                mailing.start(mail, f"r{n}", "signal"),
            ]
            ends = await asyncio.gather(*starts[:: 1 if n % 2 else -1], return_exceptions=True)
            return " ".join(sorted(type(end).__name__ for end in ends))

        assert set(await in_time(asyncio.gather(*map(race, range(100))))) == {"AlreadyRunning Run"}
        assert_nothing_refused(site)


@with_manual_time
async def test_an_id_belongs_to_its_fleet_until_its_runs_are_deleted(tmp_path):
    async with deployed(tmp_path) as site:
        await join(site, "billing", bill, parent)
        await join(site, "mail", mail)
        client = await site.join()
        run = await client.start(mail, "id", "signal")

        with pytest.raises(fusee.AlreadyRunning, match=r"belongs to fleet 'mail'.*fleet 'billing'"):
            await client.options(on_conflict="terminate_existing").start(bill, "id")
        with pytest.raises(fusee.WorkflowFailed, match="belongs to fleet 'mail'"):
            await in_time(client.run(parent, "p", "bill", "id"))
        await run.signal("go")
        await run.result()
        with pytest.raises(fusee.AlreadyFinished, match="belongs to fleet 'mail'"):
            await client.options(reuse="allow").start(bill, "id")

        for ordinal, flow in enumerate((bill, mail) * 3, start=2):
            await client.delete("id")
            run = await client.start(flow, "id")
            assert (run.ordinal, await run.result()) == (ordinal, flow.name)
        assert_nothing_refused(site)


@with_manual_time
async def test_a_run_is_cancelled_reset_and_forked_in_its_own_fleet(tmp_path):
    async with deployed(tmp_path) as site:
        billing = await join(site, "billing", bill)
        await join(site, "mail", mail)
        run = await billing.start(mail, "m", "signal")
        await until(lambda: calls)

        forks = [await in_time(run.reset(to=2, new_id=f"fork-{n}")) for n in range(10)]
        await run.cancel()
        with pytest.raises(fusee.WorkflowCancelled):
            await in_time(run.result())
        runs = [*forks, await in_time(run.reset(to=2))]
        for one in runs:
            await one.signal("go")

        assert await results(runs) == {"mail": 11}
        assert_nothing_refused(site)


@with_manual_time
async def test_a_fleet_without_workers_delays_no_other_and_shows_its_backlog(tmp_path):
    ids = [one for n in range(4000) if shard_of(one := f"x{n}", SHARD_COUNT) == 0]
    count = 3 * CHANNELS_PER_SHARD_MAX
    async with deployed(tmp_path) as site:
        await join(site, "billing", bill, parent)
        await in_time((await join(site, "mail", mail)).close())
        client = await site.join()
        assert (await fleets_of(client))["mail"].backlog == 0
        runs = [await client.start(parent, f"p{n}", "mail", ids[n]) for n in range(count)]
        for stored_id in ids[count : count + 33]:
            runs.append(await client.options(wait_for_worker=False).start(mail, stored_id))
        starting = asyncio.ensure_future(client.start(mail, "waits"))
        await spin(50)

        beside = await client.options(wait_for_worker=False).start(bill, ids[-2])
        async with asyncio.timeout(0.4):  # The test's clock stands still.
            assert await client.run(parent, "beside", "bill", ids[-1]) == "bill"
            assert await beside.result() == "bill"
        await fleets_of(client)
        await pass_time(3)
        info = (await fleets_of(client))["mail"]
        assert (info.workers, info.workflows, info.backlog > 33, info.waiting_ms > 0) == (
            0,
            ["mail"],
            True,
            True,
        )

        await join(site, "mail", mail)
        assert await results([*runs, await in_time(starting)]) == {"mail": count + 34}
        await pass_time(2)  # A closed child counts until it has recorded that its parent knows.
        assert (await fleets_of(client))["mail"].backlog == 0


@with_manual_time
async def test_a_due_timer_is_the_backlog_of_a_fleet_that_is_scaled_to_zero(tmp_path):
    async with deployed(tmp_path) as site:
        await join(site, "billing", bill)
        mailing, client = await join(site, "mail", mail), await site.join()
        await client.start(mail, "r", "sleep")
        await pass_time(12)
        await in_time(mailing.close())
        await site.stop_server()
        await site.start_server()

        info = (await fleets_of(client))["mail"]
        assert (info.open_runs, info.backlog) == (1, 0)
        await pass_time(30)
        assert (await fleets_of(client))["mail"].backlog == 1
        assert not (await client.get(mail, "r").describe()).held


@KEYS
@with_manual_time
async def test_runs_that_only_wait_are_no_backlog_although_no_worker_has_parked_them(
    tmp_path, keys
):
    async with deployed(tmp_path) as site:
        await join(site, "billing", bill, keys=keys)
        mailing = await join(site, "mail", mail, keys=keys, drain=0)
        client = await site.join(keys=keys)
        for how in ("sleep", "signal", "step"):
            await client.start(mail, how, how)
        await client.options(delay=30).start(mail, "delayed")
        await in_time(until(lambda: len(calls) == 3))
        await spin(100)
        await in_time(mailing.close())

        info = (await fleets_of(client))["mail"]
        assert (info.open_runs, info.backlog) == (4, 1), "only the interrupted step"
        await pass_time(31)
        assert (await fleets_of(client))["mail"].backlog == 3


@with_manual_time
async def test_a_hung_fleet_delays_no_other(tmp_path):
    async with deployed(tmp_path) as site:
        await join(site, "billing", bill, parent)
        mailing, client = await join(site, "mail", mail), await site.join()
        site.isolate(mailing)
        waiting = [await client.start(parent, f"p{n}", "mail", f"c{n}") for n in range(20)]

        for n in range(20):  # The first call of each is for an ID that has no fleet.
            run = await client.signal_with_start(bill, f"b{n}", "go", None, "signal")
            assert await run.result() == "bill"

        site.rejoin(mailing)
        assert await results(waiting) == {"mail": 20}


@with_manual_time
async def test_a_start_says_which_fleet_it_waits_for_or_that_none_has_the_workflow(tmp_path):
    async with deployed(tmp_path) as site:
        await join(site, "billing", bill)
        await in_time((await join(site, "mail", mail)).close())
        client = await site.join()

        with pytest.raises(fusee.UnknownWorkflow, match="no fleet has the workflow 'parent'"):
            await client.start(parent, "p", "", "")
        errors = fusee.NoQuorum, fusee.OutcomeUnknown  # The time may end during one of its tries.
        with pytest.raises(errors, match="fleet 'mail' has no worker"):
            await in_time(client.start(mail, "m"))


@with_manual_time
async def test_calls_wait_for_the_default_fleet_if_the_first_other_joins_meanwhile(
    tmp_path,
):
    async with deployed(tmp_path) as site:
        await in_time((await join(site, None, mail)).close())
        await join(site, "billing", bill)
        client = await site.join()

        await in_time(client.schedules.put("daily", fusee.Every("1d"), mail))
        start = asyncio.ensure_future(client.start(mail, "m"))
        await pass_time(1)
        assert not start.done()
        await join(site, None, mail)
        assert (await in_time(start)).id == "m"


@KEYS
@with_manual_time
async def test_the_server_controls_the_runs_of_a_fleet_without_workers(tmp_path, keys):
    async with deployed(tmp_path) as site:
        await join(site, "billing", bill, keys=keys)
        mailing, client = await join(site, "mail", mail, keys=keys), await site.join(keys=keys)
        run = await client.start(mail, "m", "signal")
        await in_time(mailing.close())

        await in_time(run.terminate())

        with pytest.raises(fusee.WorkflowTerminated):
            await in_time(run.result())


@with_manual_time
async def test_the_report_names_a_fleet_without_workers_that_blocks_a_queue(tmp_path):
    async with deployed(tmp_path) as site:
        await join(site, "billing", queued_bill)
        mailing, client = await join(site, "mail", queued_mail), await site.join()
        blocking = [await client.start(queued_mail, f"m{n}") for n in range(2)]
        await spin(50)
        await in_time(mailing.close())
        assert (await fleets_of(client))["mail"].queue_slots == {}

        blocked = await client.start(queued_bill, "b")

        assert (await fleets_of(client))["mail"].queue_slots == {"one": 2}
        await join(site, "mail", queued_mail)
        await blocking[0].signal("go")
        assert await in_time(blocked.result()) == "bill"


@with_manual_time
async def test_a_schedule_starts_runs_in_any_fleet_and_outlives_its_own(tmp_path):
    async with deployed(tmp_path) as site:
        billing, client = await join(site, "billing", bill), await site.join()
        await join(site, "mail", mail)
        await in_time(client.schedules.put("each", fusee.Every("10s"), mail))
        assert (await fleets_of(client))["billing"].has_schedules
        await pass_time(25)
        before = len(calls)

        await in_time(billing.close())
        await pass_time(25)

        assert 2 <= before <= len(calls) - 2
        assert (await fleets_of(client))["mail"].has_schedules
        assert_nothing_refused(site)


@with_manual_time
async def test_a_child_gets_the_version_of_the_fleet_that_runs_it(tmp_path):
    @workflow(name="mail", version="2")
    async def newer(ctx: Context, how: str = "") -> str:
        return "newer"

    async with deployed(tmp_path) as site:
        await join(site, "mail", newer)
        billing = await join(site, "billing", parent, mail)

        assert await in_time(billing.run(parent, "p", "mail", "c")) == "newer"


@with_manual_time
async def test_the_fleets_outlive_their_server(tmp_path):
    async with deployed(tmp_path) as site:
        engines = [await join(site, "a", bill), await join(site, "b", mail, bill)]
        runs = [
            await engines[0].start(one, f"{one.name}{n}", "step")
            for n in range(9)
            for one in (bill, mail)
        ]
        await until(lambda: len(calls) == 18)

        await site.stop_server()
        await site.start_server()
        await in_time(until(lambda: all(len(shards_of(one)) == SHARD_COUNT for one in engines)))
        gates["step"].set()

        assert await results(runs) == {"bill": 9, "mail": 9}
        assert (await fleets_of(engines[0]))["b"].elsewhere == {"bill": "a"}
        assert_nothing_refused(site)


@with_manual_time
async def test_an_operator_moves_a_workflow_between_two_fleets_that_have_it(tmp_path):
    async with deployed(tmp_path) as site:
        await join(site, "a", mail, bill)
        await join(site, "b", mail)
        client = await site.join()
        runs = [await client.start(mail, f"m{n}", "step") for n in range(20)]
        await until(lambda: len(calls) == 20)

        assert [await change(client, "b", "mail") for _ in range(2)] == [True, False]
        await settled(site)
        gates["step"].set()

        assert await results(runs) == {"mail": 20}
        assert (await fleets_of(client))["a"].elsewhere == {"mail": "b"}
        assert_nothing_refused(site)
        with pytest.raises(fusee.ConfigError, match="does not have the workflow 'bill'"):
            await change(client, "b", "bill")
        with pytest.raises(fusee.ConfigError, match=r"no fleet 'c' \(known: a, b, default\)"):
            await change(client, "c", "mail")


@KEYS
@pytest.mark.parametrize("turns", [0, 3, 10])
@with_manual_time
async def test_runs_are_reset_and_forked_while_their_workflow_moves(tmp_path, turns, keys):
    async with deployed(tmp_path) as site:
        await join(site, "a", mail, bill, keys=keys)
        await join(site, "b", mail, keys=keys)
        client = await site.join(keys=keys)
        runs = [await client.start(mail, f"m{n}", "signal") for n in range(12)]
        await until(lambda: len(calls) == len(runs))
        await spin(30)

        moving = asyncio.ensure_future(change(client, "b", "mail"))
        await spin(turns)
        resets = [run.reset(to=2) for run in runs[:6]]
        forks = [run.reset(to=2, new_id=f"fork-{run.id}") for run in runs[6:]]
        _, *new_runs = await in_time(asyncio.gather(moving, *resets, *forks))
        await settled(site)
        await in_time(asyncio.gather(*(run.signal("go") for run in (*new_runs, *runs[6:]))))

        assert await results([*new_runs, *runs[6:]]) == {"mail": 18}
        assert list(calls.values()) == [1] * 12
        assert (await fleets_of(client))["a"].elsewhere == {"mail": "b"}
        assert_nothing_refused(site)


@with_manual_time
async def test_a_fleet_retires_once_nothing_needs_it(tmp_path):
    async with deployed(tmp_path) as site:
        billing, mailing = await join(site, None, bill), await join(site, "mail", mail)
        run = await billing.start(mail, "m", "signal")

        with pytest.raises(fusee.ConfigError, match="has workers"):
            await change(billing, "mail")
        await in_time(mailing.close())
        with pytest.raises(fusee.ConfigError, match="1 open runs of 'mail'"):
            await change(billing, "mail")
        await in_time(run.terminate())
        assert await change(billing, "mail")

        await in_time(billing.delete("m"))
        assert await in_time(billing.run(bill, "m")) == "bill"
        assert (await fleets_of(billing), billing.runtime.core.fleets) == ({}, None)


@with_manual_time
async def test_a_retiring_fleet_leaves_its_open_runs_to_one_that_has_their_workflow(tmp_path):
    async with deployed(tmp_path) as site:
        old, new = await join(site, "old", mail), await join(site, "new", mail)
        run = await new.start(mail, "m", "signal")
        site.isolate(old)
        await pass_time(2)
        with pytest.raises(fusee.ConfigError, match="until its lease has lapsed"):
            await change(new, "old")
        await pass_time(1.2 * LEASE_S)

        assert await change(new, "old")

        await in_time(run.signal("go"))
        assert await in_time(run.result()) == "mail"
        assert list(await fleets_of(new)) == ["new"]


@with_manual_time
async def test_a_server_takes_32_fleets_and_refuses_another(tmp_path):
    async with deployed(tmp_path) as site:
        for n in range(FLEETS_MAX):
            flow = workflow(name=f"w{n}")(bill.fn)
            engine = await site.join(flow, fleet=f"f{n}")
            assert await in_time(engine.run(flow, f"r{n}")) == "bill"

        with pytest.raises(fusee.EngineError, match="already has 32 fleets"):
            await site.join(bill, fleet="further")


@with_manual_time
async def test_the_input_of_another_language_becomes_the_first_argument(tmp_path):
    @workflow(name="mail")
    async def hosted_mail(ctx: Context, input: str) -> str: ...

    @workflow
    async def hosted_parent(ctx: Context) -> str:
        return await ctx.child(hosted_mail, "child", "step")

    async with deployed(tmp_path) as site:
        await join(site, "mail", mail)
        other = await join(site, "other", hosted_parent)
        runs = [await other.start(hosted_parent, "p"), await other.start(hosted_mail, "m", "step")]

        await until(lambda: len(calls) == 2)
        await pass_time(1)
        assert [(await run.describe()).status for run in runs] == ["running"] * 2
        gates["step"].set()
        assert await results(runs) == {"mail": 2}
