"""Deletions, and changes of schedules, limits and queues, keep who made them and why (CT-15)."""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress

import pytest

from fusee import (
    Context,
    Cron,
    Engine,
    Queue,
    RateLimit,
    RunNotFound,
    ScheduleNotFound,
    StillRunning,
    UnknownLimit,
    acting_as,
    workflow,
)
from fusee.api.encryption import without_key
from fusee.api.requests import ChangeLimitRequest, ListLimitsRequest, ShowRequest
from fusee.engine.audit_trail import FULL_PAGES_MAX
from fusee.engine.runs.run_table import AUDIT_IDS, SETTING_CHANGES_ID
from fusee.testing import Simulator
from tests.embed.stores.test_damaged_stores import change
from tests.encryption.groups import keyed_replicas
from tests.server.scripted import with_manual_time
from tests.support.aio import in_loop
from tests.worker.deployment import deployed, in_time

KEY = bytes(range(32))
MAIL, JOBS = RateLimit("mail", 10, per="1m"), Queue("jobs", concurrency=3)
NEVER = Cron("0 3 29 2 *")
WHY = "secret <b>"


async def send() -> None:
    pass


@workflow(queue=JOBS)
async def job(ctx: Context) -> None:
    await ctx.options(limit=MAIL).step(send)


@workflow
async def plain(ctx: Context) -> None:
    pass


def told(info):
    return [
        (f"{one.action} {one.detail}".strip(), one.by, one.reason) for one in info.control_events
    ]


async def gone_text(engine, workflow_id):
    with pytest.raises(RunNotFound) as gone:
        await engine.get(plain, workflow_id).describe()
    assert gone.value.gone == 1
    return str(gone.value)


async def act(engine):
    await engine.run(job, "uses-the-limit")
    await engine.run(plain, "private-id")
    with acting_as("anna", WHY):
        await engine.delete("private-id")
        await engine.limits.set(MAIL, 5, per="1h30m", burst=2)
        await engine.queues.set(JOBS, rate=2, per=0.25)
        for name in ("kept", "dropped"):
            await engine.schedules.put(name, NEVER, plain)
        await engine.schedules.pause("kept", "secret note")
        await engine.schedules.delete("dropped")
    with acting_as("ben"):
        await engine.limits.reset(MAIL)
        await engine.queues.pause(JOBS)
        await engine.schedules.resume("kept")


async def check(engine, why_of_settings=WHY):
    (limit,), (queue,) = await engine.limits.list(), await engine.queues.list()
    assert told(limit) == [
        ("set size=5, per=1h30m, burst=2", "anna", why_of_settings),
        ("reset", "ben", ""),
    ]
    assert told(queue) == [("set rate=2, per=250ms", "anna", why_of_settings), ("pause", "ben", "")]
    assert told(await engine.schedules.describe("kept")) == [
        ("put", "anna", WHY),
        ("pause", "anna", "secret note"),
        ("resume", "ben", ""),
    ]
    deletion = rf": 'anna' deleted it at 20\S+ \S+Z, with the reason '{WHY}'$"
    with pytest.raises(ScheduleNotFound, match="^there is no schedule 'dropped'" + deletion):
        await engine.schedules.describe("dropped")
    with pytest.raises(RunNotFound, match="^run private-id/1 is gone" + deletion):
        await engine.get(plain, "private-id").describe()
    assert [row.id async for row in engine.runs()] == ["uses-the-limit"]
    assert await engine.count() == 1


def has_secret(directory):
    return any(b"secret" in path.read_bytes() for path in directory.rglob("*") if path.is_file())


@pytest.mark.parametrize("key", [None, KEY], ids=["clear", "encrypted"])
@in_loop
async def test_the_trail_outlasts_a_restart(tmp_path, key):
    settings = {"workflows": [job, plain], "limits": [MAIL], "key": key}
    async with Engine.open(tmp_path, **settings) as engine:
        await act(engine)
        await check(engine)

    async with Engine.open(tmp_path, **settings) as engine:
        await check(engine)
    assert has_secret(tmp_path) == (key is None)


def test_the_trail_outlasts_a_crash():
    async def scenario(sim):
        await act(sim.engine)
        await sim.crash()
        assert [one.by for one in (await sim.engine.queues.list())[0].control_events] == [
            "anna",
            "ben",
        ]
        assert "'anna' deleted it" in await gone_text(sim.engine, "private-id")

    Simulator([job, plain], seed=1).run(scenario)


@in_loop
async def test_a_caller_without_the_key_gets_the_names_and_no_reasons():
    async with Engine.open(":memory:", workflows=[job, plain], key=KEY) as engine:
        await act(engine)
        call = engine.runtime.client.call

        (listed,) = await call(without_key(ListLimitsRequest()))
        (changed,) = await call(ChangeLimitRequest("mail", 1, "request"))
        with pytest.raises(RunNotFound, match="'anna' deleted .* '<encrypted with key "):
            await call(without_key(ShowRequest("private-id", None)))

    for first in (listed.control_events[0], changed.control_events[0]):
        assert (first.by, first.reason[:20]) == ("anna", "<encrypted with key ")


@in_loop
async def test_every_replica_of_an_encrypted_group_has_the_trail(tmp_path):
    async with keyed_replicas(tmp_path, [job, plain], [KEY]) as group:
        backup = await group.backup()
        await act(group.engines[backup])
        await group.lead(backup)
        await group.engines[backup].queues.resume(JOBS)

        engine = group.engines[await group.backup()]
        first, _, last = told((await engine.queues.list())[0])
        assert (first[1:], last[0]) == (("anna", WHY), "resume")
        assert WHY in await gone_text(engine, "private-id")
    assert not has_secret(tmp_path)


@pytest.mark.parametrize("keys", [(), [KEY]], ids=["clear", "encrypted"])
@with_manual_time
async def test_a_server_keeps_the_trail_of_its_workers(tmp_path, keys):
    async with deployed(tmp_path) as site:
        await site.workers(2, job, plain, keys=keys)
        client = await site.join(keys=keys)
        worker = next(iter(site._pipes))

        await in_time(act(worker))

        for engine in (worker, client):
            await in_time(check(engine, "" if keys else WHY))
    assert has_secret(tmp_path) == (not keys)


@with_manual_time
async def test_a_server_loses_no_entry_of_concurrent_deletions(tmp_path):
    names = [f"run-{number}" for number in range(40)]
    async with deployed(tmp_path) as site:
        engine, _ = await site.workers(2, plain)
        await in_time(asyncio.gather(*(engine.run(plain, name) for name in names)))

        with acting_as("anna", "x" * 1000):  # These fill several pages.
            await in_time(engine.bulk(names).delete())

        for name in names:
            assert "'anna' deleted it" in await in_time(gone_text(engine, name))


@in_loop
async def test_a_repeated_or_refused_request_adds_no_event():
    async with Engine.open(":memory:", workflows=[plain], limits=[MAIL]) as engine:
        for size, request_id in ((1, "a"), (2, "b"), (1, "a")):
            await engine.runtime.client.call(ChangeLimitRequest("mail", size, request_id))
        with suppress(UnknownLimit):
            await engine.limits.set("other", 1)
        run = await engine.options(delay="1d").start(plain, "open")
        with acting_as("anna"), suppress(StillRunning):
            await engine.delete("open")
        await run.terminate()
        with acting_as("ben"):
            await engine.delete("open")
        with acting_as("carl"):
            await engine.delete("open")

        (limit,) = await engine.limits.list()
        assert [one.detail for one in limit.control_events] == ["size=1", "size=2"]
        assert "'ben' deleted it" in await gone_text(engine, "open")


@in_loop
async def test_a_trail_is_bounded_and_displaces_no_other(caplog):
    caplog.set_level(logging.ERROR, "fusee.audit")
    names = [f"run-{number}" for number in range(9 * (FULL_PAGES_MAX + 2))]
    async with Engine.open(":memory:", workflows=[plain], limits=[MAIL]) as engine:
        await engine.limits.set(MAIL, 1)
        await asyncio.gather(*(engine.run(plain, name) for name in names))

        with acting_as("anna", "x" * 1000):
            await asyncio.gather(*map(engine.delete, names))

        table = engine.runtime.core.table
        last = table.last_ordinal(AUDIT_IDS[0])
        kept = [n for n in range(1, last + 1) if table.find(AUDIT_IDS[0], n) is not None]
        assert len(kept) == FULL_PAGES_MAX + 1
        assert "or its retention was over" in await gone_text(engine, names[0])
        assert "'anna' deleted it" in await gone_text(engine, names[-8 * FULL_PAGES_MAX])
        assert len((await engine.limits.list())[0].control_events) == 1


@in_loop
async def test_a_damaged_trail_blocks_no_operator(tmp_path, caplog):
    async with Engine.open(tmp_path, workflows=[plain], limits=[MAIL]) as engine:
        await engine.limits.set(MAIL, 1)
    change(tmp_path, f"UPDATE runs SET turns = 7 WHERE id = '{SETTING_CHANGES_ID}'")

    async with Engine.open(tmp_path, workflows=[plain], limits=[MAIL]) as engine:
        await engine.limits.set(MAIL, 2)

        assert (await engine.limits.list())[0].size == 2
    assert "could not be added to the audit trail" in caplog.text


@in_loop
async def test_the_puts_of_many_restarts_do_not_displace_an_operator():
    async with Engine.open(":memory:", workflows=[plain]) as engine:
        await engine.schedules.put("n", NEVER, plain)
        with acting_as("anna", WHY):
            await engine.schedules.put("n", NEVER, plain)
        for _ in range(25):
            await engine.schedules.put("n", NEVER, plain)

        events = told(await engine.schedules.describe("n"))

    assert (events[0], len(events)) == (("put", "anna", WHY), 20)
